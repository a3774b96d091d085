"""Leader election as a lock: a candidate holds the key from its `started` callback until its `stopped` callback.

The adapter's `campaign(key, lease_s, started, stopped)` runs in the background. Many election libraries cannot resign:
their users end the process or cancel the task. Without `resign(key)` the candidate is ended in the same way, so a
synchronous one runs in a forked child that can be killed.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import multiprocessing
import os
import threading
import traceback
from concurrent.futures import Future, wait
from functools import partial
from typing import Any, Callable

from .adapter_forms import (
    AcquireReleaseForm,
    CriticalSectionError,
    Grant,
    Request,
    UnknownOutcomeError,
    UnsupportedError,
    maybe_await,
)

#: Elections have no try-lock, and a candidate that is withdrawn too early makes a free lock look unavailable. Many
#: connect and wait before they lead, so a wait of up to this long is replaced by this plus the lease: a Kubernetes
#: candidate must itself watch an abandoned lease for its whole duration.
WAIT_S_MIN = 3.0
#: The added lease ends this long before the call's timeout, at which the client would be killed.
WITHDRAW_S = 2.0


def _text(error: BaseException) -> str:
    return f"{type(error).__name__}: {error}"


class Candidate:
    """One campaign for leadership, which lasts until the leadership is first lost.

    Its callbacks may be called from any thread, with any arguments.
    """

    def __init__(self, request: Request) -> None:
        self.key = request.key
        self.elected: Future[None] = Future()
        self.leading = False
        self.withdrawn = False
        #: What the campaign raised while it led.
        self.error: str | None = None
        self.terminate: Callable[[], Any] = lambda: None
        self._lost = request.lost
        self._work_fails = request.raises

    def started(self, *_: object) -> None:
        if not self.elected.done():
            self.leading = True
            self.elected.set_result(None)

    def stopped(self, *_: object) -> None:
        was_leading, self.leading = self.leading, False
        if was_leading and not self.withdrawn:
            self._lost()

    def crashed(self, error: BaseException | str) -> None:
        """Fail the pending acquire with `error`.

        A leader leads on: its work runs in another thread or task, which only `stopped` ends. The exception is a
        leader whose own callback has raised, since that was its work.
        """
        if not self.elected.done():
            self.elected.set_exception(RuntimeError(error) if isinstance(error, str) else error)
        elif self._work_fails:
            self.stopped()
        elif self.leading:
            self.error = error if isinstance(error, str) else _text(error)


class Election(AcquireReleaseForm):
    async def acquire(self, request: Request) -> Grant | None:
        if request.shared:
            raise UnsupportedError
        candidate = Candidate(request)
        campaign = partial(self.adapter.campaign, request.key, request.lease_s)
        if request.raises:
            campaign = partial(_with_failing_callback, campaign)
        if inspect.iscoroutinefunction(self.adapter.campaign):
            _start_task(campaign, candidate)
        elif hasattr(self.adapter, "resign"):
            callbacks = candidate.started, candidate.stopped, candidate.crashed
            threading.Thread(target=_run, args=(campaign, *callbacks), daemon=True).start()
        else:
            _start_process(campaign, candidate)
        wait_s = None if request.wait_s < 0 else request.wait_s
        if wait_s is not None and wait_s <= WAIT_S_MIN:
            wait_s = max(WAIT_S_MIN, min(WAIT_S_MIN + request.lease_s, request.timeout_s - WITHDRAW_S))
        try:
            if request.in_event_loop:
                await asyncio.wait([asyncio.wrap_future(candidate.elected)], timeout=wait_s)
            else:
                wait([candidate.elected], wait_s)
            if not candidate.elected.done():
                raise UnknownOutcomeError("gave up")
            candidate.elected.result()
        except BaseException:
            await self._withdraw(candidate)
            raise
        return Grant(self, candidate)

    async def release(self, grant: Grant, raises: bool) -> bool:
        candidate: Candidate = grant.lock
        if candidate.withdrawn:
            raise UnsupportedError
        was_leading = candidate.leading
        await self._withdraw(candidate)
        if was_leading and not hasattr(self.adapter, "resign"):
            raise UnknownOutcomeError("stepped down")  # checker.operations.STEPPED_DOWN
        return was_leading

    async def held(self, grant: Grant) -> bool:
        return bool(grant.lock.leading and not grant.lock.withdrawn)

    async def _withdraw(self, candidate: Candidate) -> None:
        candidate.withdrawn = True
        try:
            if hasattr(self.adapter, "resign"):
                await maybe_await(self.adapter.resign(candidate.key))
        finally:
            await maybe_await(candidate.terminate())


def _with_failing_callback(campaign: Callable[..., Any], started: Callable[[], None], stopped: Any) -> Any:
    def start_and_fail(*_: object) -> None:
        started()
        raise CriticalSectionError("raised by the leader's callback")

    return campaign(start_and_fail, stopped)


def _run(campaign: Callable[..., Any], started: Any, stopped: Any, crashed: Callable[[BaseException], None]) -> None:
    try:
        campaign(started, stopped)
    except BaseException as error:
        traceback.print_exc()
        crashed(error)


def _start_task(campaign: Callable[..., Any], candidate: Candidate) -> None:
    async def run() -> None:
        try:
            await campaign(candidate.started, candidate.stopped)
        except Exception as error:
            traceback.print_exc()
            candidate.crashed(error)

    async def terminate() -> None:
        task.cancel()
        await asyncio.wait([task])

    task = asyncio.ensure_future(run())
    candidate.terminate = terminate


def _start_process(campaign: Callable[..., Any], candidate: Candidate) -> None:
    context = multiprocessing.get_context("fork")
    events, sender = context.Pipe(duplex=False)

    def crashed(error: BaseException) -> None:
        # As text, because a library's exceptions need not survive pickling.
        sender.send(("crashed", _text(error)))

    def run() -> None:
        _run(campaign, lambda *_: sender.send(("started", None)), lambda *_: sender.send(("stopped", None)), crashed)
        threading.Event().wait()  # the election may continue in the library's own threads

    def relay() -> None:
        with events, contextlib.suppress(EOFError):
            while True:
                callback, argument = events.recv()
                getattr(candidate, callback)(argument)
        if not candidate.withdrawn:
            # The child stands for the user's program, so its exit is the client's. A signal gets the shell's code.
            child.join()
            code = child.exitcode or 0
            os._exit(code if code >= 0 else 128 - code)

    def terminate() -> None:
        child.kill()
        child.join()

    child = context.Process(target=run)
    child.start()
    sender.close()
    threading.Thread(target=relay, daemon=True).start()
    candidate.terminate = terminate
