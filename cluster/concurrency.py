"""asyncio helpers for concurrent steps, cancellation and hard timeouts."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Coroutine, Iterable
from typing import Any, TypeVar

T = TypeVar("T")

#: How long a cancelled task may take to clean up before it is abandoned.
CANCEL_S_MAX = 1.0


class DeadlineError(TimeoutError):
    """The awaited work did not finish in time."""


async def all_of(steps: Iterable[Awaitable[T]]) -> list[T]:
    """Run the steps concurrently and return their results. Raise the first failure only after all have finished.

    Plain `asyncio.gather` would leave the others running while the caller cleans up.
    """
    results = await asyncio.gather(*steps, return_exceptions=True)
    done: list[T] = []
    for result in results:
        if isinstance(result, BaseException):
            raise result
        done.append(result)
    return done


async def uncancellable(work: Coroutine[Any, Any, T]) -> T:
    """Return the result of `work`. If the caller is cancelled, let the work finish first."""
    task = asyncio.create_task(work)
    try:
        return await asyncio.shield(task)
    except asyncio.CancelledError:
        await asyncio.wait({task})
        raise


async def within(work: Awaitable[T], limit_s: float) -> T:
    """Return the result of `work`, or raise DeadlineError after `limit_s`.

    `asyncio.timeout` waits forever for work that swallows its cancellation. This function abandons such work, so the
    caller's own cancellation also always takes effect.
    """
    task = asyncio.ensure_future(work)
    task.add_done_callback(_retrieve_exception)
    try:
        await asyncio.wait({task}, timeout=limit_s)
    except asyncio.CancelledError:
        await _end(task)
        raise
    if not task.done():
        await _end(task)
        raise DeadlineError(f"timed out after {limit_s:g} s")
    if task.cancelled():
        raise RuntimeError("the awaited task cancelled itself")
    return task.result()


async def _end(task: asyncio.Future[T]) -> None:
    task.cancel()
    await asyncio.wait({task}, timeout=CANCEL_S_MAX)


def _retrieve_exception(task: asyncio.Future[T]) -> None:
    """Retrieve the task's exception, so that asyncio does not log it."""
    if not task.cancelled():
        task.exception()
