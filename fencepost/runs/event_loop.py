"""An event loop for code that may not end.

`asyncio.run` waits at its end for every task that was cancelled and for every thread that `asyncio.to_thread` began. So
a client library that swallows a cancellation, or blocks in a thread, keeps a run that is over from ending. Here tasks
have a limit, and threads are left to themselves.
"""

from __future__ import annotations

import asyncio
import logging
import signal
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, TypeVar

from cluster.concurrency import DeadlineError, within

T = TypeVar("T")

END_S_MAX = 5.0

#: Tasks that did not end. They are kept, since to destroy one is to run its code once more.
_left: list[asyncio.Task[Any]] = []

logger = logging.getLogger(__name__)


class Threads(ThreadPoolExecutor):
    """A thread for each call, so that one that never comes back takes no other's place, and nobody waits for it."""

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
    """As `asyncio.run`, on a loop that `new_loop` makes."""
    if new_loop is None:
        loop = asyncio.new_event_loop()
        loop.set_default_executor(Threads())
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


def run_until_interrupted(
    work: Callable[[], Coroutine[Any, Any, None]], new_loop: Callable[[], asyncio.AbstractEventLoop] | None = None
) -> None:
    """As `run`, but Ctrl-C cancels the work and is raised when that has ended; only a second one is raised at once.

    Raised wherever it comes, it leaves coroutines half done, of which Python complains with tracebacks.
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
                logger.error("%s failed at the end", task.get_name(), exc_info=problem)
        for task in left:
            logger.warning("%s did not end, and is left behind", task.get_name())
        _left.extend(left)
    try:
        await within(asyncio.get_running_loop().shutdown_asyncgens(), END_S_MAX)
    except DeadlineError:
        logger.warning("some generators did not end, and are left behind")
