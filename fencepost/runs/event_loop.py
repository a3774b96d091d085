"""Runs an event loop that shuts down even if tasks or threads hang.

At exit, `asyncio.run` waits for every cancelled task and every `asyncio.to_thread` thread, so a client library that
swallows a cancellation or blocks in a thread would hang a finished run. Here tasks get a deadline and threads are
abandoned.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import logging
import signal
import sys
import threading
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, TypeVar

from cluster.concurrency import DeadlineError, within
from cluster.places.processes import time_slices

T = TypeVar("T")

END_S_MAX = 5.0

#: Tasks that ignored cancellation. They stay referenced, because destroying one would run its code again.
_abandoned: list[asyncio.Task[Any]] = []

logger = logging.getLogger(__name__)


class DaemonThreadExecutor(ThreadPoolExecutor):
    """Starts a daemon thread per call, so a hung call neither blocks later calls nor delays exit."""

    def submit(self, function: Callable[..., T], /, *args: Any, **named: Any) -> Future[T]:
        future: Future[T] = Future()

        def work() -> None:
            if not future.set_running_or_notify_cancel():
                return
            try:
                result = function(*args, **named)
            except BaseException as problem:
                future.set_exception(problem)
            else:
                future.set_result(result)

        threading.Thread(target=work, daemon=True).start()
        return future


def run(work: Coroutine[Any, Any, T], new_loop: Callable[[], asyncio.AbstractEventLoop] | None = None) -> T:
    """Run a coroutine like `asyncio.run`, on a loop created by `new_loop`."""
    if new_loop is None:
        loop = asyncio.new_event_loop()
        loop.set_default_executor(DaemonThreadExecutor())
    else:
        loop = new_loop()
    asyncio.set_event_loop(loop)
    try:
        return loop.run_until_complete(work)
    finally:
        try:
            loop.run_until_complete(_end())
        finally:
            asyncio.set_event_loop(None)
            loop.close()


@contextlib.contextmanager
def responsive() -> Iterator[None]:
    """Tune this process for a loop that relays the requests of many runs, whose histories stay in memory.

    By default, garbage collections stop such a loop for a tenth of its time, and a thread that computes delays it by
    5 ms after each system call. Other programs delay it too, and the servers and clients that it starts.
    """
    thresholds, interval_s = gc.get_threshold(), sys.getswitchinterval()
    gc.set_threshold(100_000, 10, 100)
    sys.setswitchinterval(0.001)
    try:
        with time_slices.shortened():
            yield
    finally:
        gc.set_threshold(*thresholds)
        sys.setswitchinterval(interval_s)


def run_until_interrupted(
    work: Callable[[], Coroutine[Any, Any, None]], new_loop: Callable[[], asyncio.AbstractEventLoop] | None = None
) -> None:
    """Like `run`, but the first Ctrl-C cancels the work and is raised once it ends. A second is raised at once.

    Raising at an arbitrary point would leave coroutines unfinished, and Python would print their tracebacks.
    """
    in_main = threading.current_thread() is threading.main_thread()
    if not in_main or signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
        run(work(), new_loop)
        return
    task: asyncio.Task[Any] | None = None
    interrupted = False

    def interrupt(*_: object) -> None:
        nonlocal interrupted
        interrupted = True
        signal.signal(signal.SIGINT, signal.default_int_handler)
        if task is not None and not task.done():
            task.get_loop().call_soon_threadsafe(task.cancel)

    async def begin() -> None:
        nonlocal task
        task = asyncio.current_task()
        if not interrupted:
            await work()

    signal.signal(signal.SIGINT, interrupt)
    try:
        run(begin(), new_loop)
    finally:
        signal.signal(signal.SIGINT, signal.default_int_handler)
        if interrupted:
            raise KeyboardInterrupt from None


async def _end() -> None:
    tasks = asyncio.all_tasks() - {asyncio.current_task()}
    for task in tasks:
        task.cancel()
    if tasks:
        done, left = await asyncio.wait(tasks, timeout=END_S_MAX)
        for task in done:
            if not task.cancelled() and (problem := task.exception()) is not None:
                logger.error("%s failed during shutdown", task.get_name(), exc_info=problem)
        for task in left:
            logger.warning("%s did not stop and was abandoned", task.get_name())
        _abandoned.extend(left)
    try:
        await within(asyncio.get_running_loop().shutdown_asyncgens(), END_S_MAX)
    except DeadlineError:
        logger.warning("some async generators did not stop and were abandoned")
