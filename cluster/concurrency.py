"""Doing something to several nodes at once, and waiting for what may never end."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Coroutine, Iterable
from typing import Any, TypeVar

T = TypeVar("T")

#: What a task may take for its own cleaning up once it is cancelled, before it is left behind.
CANCEL_S_MAX = 1.0


class DeadlineError(TimeoutError):
    """What was waited for did not end in time."""


async def all_of(steps: Iterable[Awaitable[T]]) -> list[T]:
    """The results of all steps, done at once. When some fail, raises the first failure after all have ended.

    `asyncio.gather` would leave the others running then, behind the back of whoever cleans up.
    """
    results = await asyncio.gather(*steps, return_exceptions=True)
    done: list[T] = []
    for result in results:
        if isinstance(result, BaseException):
            raise result
        done.append(result)
    return done


async def to_its_end(work: Coroutine[Any, Any, T]) -> T:
    """The result of `work`, which is never left half done: who is cancelled meanwhile waits for its end first."""
    task = asyncio.create_task(work)
    try:
        return await asyncio.shield(task)
    except asyncio.CancelledError:
        await asyncio.wait({task})
        raise


async def within(work: Awaitable[T], limit_s: float) -> T:
    """The result of `work`. Raises DeadlineError when it takes longer.

    `asyncio.timeout` cancels the work and then waits for it, for ever where the work swallows the cancellation. Here it
    is left behind. For the same reason a cancellation of the caller always arrives, whatever the work makes of it.
    """
    task = asyncio.ensure_future(work)
    task.add_done_callback(_look)
    try:
        await asyncio.wait({task}, timeout=limit_s)
    except asyncio.CancelledError:
        await _end(task)
        raise
    if not task.done():
        await _end(task)
        raise DeadlineError(f"not within {limit_s:g} s")
    if task.cancelled():
        raise RuntimeError("it cancelled itself")
    return task.result()


async def _end(task: asyncio.Future[T]) -> None:
    task.cancel()
    await asyncio.wait({task}, timeout=CANCEL_S_MAX)


def _look(task: asyncio.Future[T]) -> None:
    """asyncio complains of exceptions at which nobody has looked."""
    if not task.cancelled():
        task.exception()
