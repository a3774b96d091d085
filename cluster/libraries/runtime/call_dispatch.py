"""Executes the harness's calls on a Python adapter and turns their results into answers."""

from __future__ import annotations

import asyncio
import atexit
import gc
import inspect
import os
import sys
import time
import traceback
from types import SimpleNamespace
from typing import Any, Callable, Dict

from . import tracebacks
from .adapter_forms import (
    AcquireReleaseForm,
    Grant,
    LockObjectForm,
    NeedsEventLoopError,
    Request,
    UnknownOutcomeError,
    UnsupportedError,
    from_function,
    maybe_await,
)
from .election import Election
from .line_trace import during
from .slow_files import delayed

Message = Dict[str, Any]

METHODS = (
    *("acquire", "acquire_shared", "release", "lock", "lock_shared", "campaign", "resign"),
    *("renew", "held", "token", "failing_body", "open", "close"),
)
SETUP_MS = "setup_ms"  # checker.operations.SETUP_MS
SINGLE_USE = "single_use"  # checker.operations.SINGLE_USE
#: Far more than the harness keeps, so that a secret is still whole when it is masked there.
ERROR_CHARACTERS_MAX = 20_000

#: The error for a grant that an earlier process of this client held.
PROCESS_GONE = "its process is gone"
#: The error for a call that the adapter does not support.
UNABLE = "unable"
#: Why it is unknown whether a grant has ended: only a destructor could have released it.
DROPPED = "its lock object was dropped"


def is_asynchronous(factory: Any) -> bool:
    methods = [getattr(factory, name, None) for name in METHODS]
    functions = [factory, *filter(inspect.isroutine, methods)]
    return any(inspect.iscoroutinefunction(one) or inspect.isasyncgenfunction(inspect.unwrap(one)) for one in functions)


def raised(error: BaseException, *, certain: bool = False) -> Message:
    return {"raised": type(error).__name__, "says": str(error)[:ERROR_CHARACTERS_MAX], "certain": certain}


class Client:
    """The state of one client process: its adapter instances and grants, keyed by numbers that the harness assigns.

    A lock object may own a pooled connection until it is collected. So an object that holds no lock is kept only if
    its call `keeps` it for a later one.
    """

    def __init__(self, factory: Any, notify: Callable[[Message], None]) -> None:
        self.in_event_loop = False
        self._factory = factory
        self._notify = notify
        self._server = SimpleNamespace()
        self._instances: dict[int, AcquireReleaseForm] = {}
        self._grants: dict[int, Grant] = {}
        self._released: dict[int, Grant] = {}
        self._has_granted = False

    async def answer(self, call: Message) -> Message:
        """Execute a call and return its answer: `ok`, `fail`, `unknown` or `raised`, with details.

        The only exception that escapes is NeedsEventLoopError.
        """
        answer = await self._execute(call)
        return {**answer, SETUP_MS: call[SETUP_MS]} if SETUP_MS in call else answer

    async def _execute(self, call: Message) -> Message:
        about = self._about(call)
        try:
            with delayed(call.get("slow_files_ms", 0) / 1000), during(call):
                answer: Message = await getattr(self, call["call"])(call)
            return {**answer, **about}
        except NeedsEventLoopError:
            raise
        except UnsupportedError:
            return {"fail": UNABLE}
        except UnknownOutcomeError as reason:
            return {"unknown": str(reason), **about}
        except BaseException as error:
            if call.get("cancelled") and isinstance(error, asyncio.CancelledError):
                return {"unknown": "gave up" if call["call"].startswith("acquire") else "cancelled"}
            if not call.get("silent"):  # a flood's calls are meant to fail
                print(tracebacks.formatted(error), end="", file=sys.stderr)  # in one write: each wakes the harness
            certain = self._instances[0].exceptions("certain") if self._instances else ()
            expected = self._instances[0].exceptions("expected") if self._instances else ()
            # An adapter that is older than this attribute may use its name for something else.
            declared = any(isinstance(one, type) and isinstance(error, one) for one in expected)
            bare = bool(self._instances) and not (certain or expected or self._instances[0].exceptions("refused"))
            return {**raised(error, certain=isinstance(error, certain)), "expected": declared, "declares_none": bare}

    def _about(self, call: Message) -> Message:
        """Return what the answer reports about the call's grant besides: the exception that has ended its campaign."""
        grant = self._grants.get(call.get("lock", -1))
        if grant is None or not isinstance(grant.form, Election) or grant.lock.error is None:
            return {}
        return {"campaign_raised": grant.lock.error[:ERROR_CHARACTERS_MAX]}  # checker.operations.CAMPAIGN_RAISED

    async def open(self, call: Message) -> Message:
        nodes = [SimpleNamespace(**node) for node in call["server"]["nodes"]]
        self._server = SimpleNamespace(**{**call["server"], "nodes": nodes})
        await self._instance(0)
        return {"ok": {}}

    async def _instance(self, number: int) -> AcquireReleaseForm:
        if number not in self._instances:
            form = self._create()
            if hasattr(form.adapter, "open"):
                await maybe_await(form.adapter.open())
            self._instances[number] = form
        return self._instances[number]

    async def _instance_for(self, call: Message) -> AcquireReleaseForm:
        """Return the call's instance. The time to create one is noted, because no time limit of the lock covers it."""
        number = call.get("instance", 0)
        if number in self._instances:
            return self._instances[number]
        began_s = time.monotonic()
        try:
            return await self._instance(number)
        finally:
            call[SETUP_MS] = round(1000 * (time.monotonic() - began_s))

    def _create(self) -> AcquireReleaseForm:
        if inspect.isfunction(self._factory):
            return from_function(self._factory, self._server)
        adapter = self._factory(self._server)
        # The class decides first, as it does for the harness: an election may well have an attribute named `lock`.
        for owner in (type(adapter), adapter):
            for methods, form in (
                (("acquire", "release"), AcquireReleaseForm),
                (("lock",), LockObjectForm),
                (("campaign",), Election),
            ):
                if all(callable(getattr(owner, name, None)) for name in methods):
                    return form(adapter)
        raise TypeError("an adapter needs the methods acquire and release, or lock, or campaign")

    async def acquire(self, call: Message) -> Message:
        form = await self._instance_for(call)
        request = Request(
            call["key"],
            call["lease_s"],
            call["wait_s"],
            timeout_s=call["timeout_s"],
            shared=call["call"] == "acquire_shared",
            reuse=call.get("reuse", False),
            in_event_loop=self.in_event_loop,
            lost=lambda: self._notify({"lost": call["lock"]}),
            raises=call.get("raises", False),
            keeps=call.get("keeps", False),
        )
        try:
            grant = await form.acquire(request)
        except (NeedsEventLoopError, UnsupportedError, UnknownOutcomeError):
            raise
        except form.exceptions("refused"):
            grant = None
        if grant is None:
            return {"fail": "refused"}
        grant.lease_s = call["lease_s"]
        self._grants[call["lock"]] = grant
        call["granted"] = True
        token = await maybe_await(form.adapter.token(grant.lock)) if hasattr(form.adapter, "token") else None
        if token is not None and type(token) is not int:
            raise TypeError(f"token() must return an integer or None; it returned {token!r}")
        is_first, self._has_granted = not self._has_granted, True
        return {"ok": {} if token is None else {"token": token}, SINGLE_USE: is_first and grant.single_use}

    acquire_shared = acquire

    async def release(self, call: Message) -> Message:
        number = call["lock"]
        if call.get("drops"):
            self._grants.pop(number, None)
            self._collect()
            return {"unknown": DROPPED}
        grant = self._grants.get(number) or self._released.get(number)
        if grant is None:
            return {"fail": PROCESS_GONE}
        try:
            held = await grant.form.release(grant, call.get("raises", False))
        except grant.form.exceptions("certain"):  # after any other exception, the release may be retried
            self._discard_unless_kept(call)
            raise
        self._discard_unless_kept(call)
        if held is False:
            return {"fail": "not-held"}
        if number in self._grants:
            self._released[number] = self._grants.pop(number)
        value = {"resigned": True} if isinstance(grant.form, Election) else {}  # checker.operations.RESIGNED
        return {"ok": value, "unconfirmed": held is None}

    def _discard_unless_kept(self, release: Message) -> None:
        if not release.get("keeps"):
            self._grants.pop(release["lock"], None)
            self._released.pop(release["lock"], None)

    async def drop(self, _call: Message) -> Message:
        self._collect()
        return {"ok": {}}

    def _collect(self) -> None:
        self._released.clear()
        for form in self._instances.values():
            form.forget()
        gc.collect()

    def leave(self) -> None:
        """Discard every object, as a program's main function does when it returns."""
        self._grants.clear()
        self._collect()
        self._instances.clear()
        gc.collect()

    async def renew(self, call: Message) -> Message:
        self._instances[0].method("renew")
        if (grant := self._grants.get(call["lock"])) is None:
            return {"fail": PROCESS_GONE}
        terms = [call["lease_s"] or grant.lease_s] if "lease_s" in call else []
        renewed = await maybe_await(grant.form.adapter.renew(grant.lock, *terms))
        return {"fail": "not-held"} if renewed is False else {"ok": {}}

    async def held(self, call: Message) -> Message:
        if (grant := self._grants.get(call["lock"])) is None:
            return {"fail": PROCESS_GONE}
        return {"ok": {"held": await grant.form.held(grant)}}

    async def fork(self, call: Message) -> Message:
        """Fork while holding the lock. The child releases the lock and exits, like `sys.exit()` in a `with` block."""
        if self.in_event_loop:
            raise UnsupportedError
        if (grant := self._grants.get(call["lock"])) is None:
            return {"fail": PROCESS_GONE}
        if (child := os.fork()) == 0:
            try:
                await grant.form.release(grant, raises=False)
                atexit._run_exitfuncs()
            except BaseException:
                traceback.print_exc()
            finally:
                os._exit(0)
        os.waitpid(child, 0)  # noqa: ASYNC222 (there is no event loop)
        return {"ok": {}}
