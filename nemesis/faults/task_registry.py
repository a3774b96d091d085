"""Background tasks for faults that act repeatedly."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Coroutine
from typing import Any


class BackgroundTasks:
    """The background tasks of active faults, at most one per fault."""

    def __init__(self) -> None:
        self._tasks: dict[str, asyncio.Task[Any]] = {}

    def start(self, fault: str, work: Coroutine[Any, Any, object]) -> None:
        self._tasks[fault] = asyncio.create_task(work, name=f"fault {fault}")

    async def stop(self, fault: str) -> str | None:
        """Cancel the fault's task. Return its error message if it had already failed. Idempotent."""
        task = self._tasks.pop(fault, None)
        if task is None:
            return None
        task.cancel()
        await asyncio.wait({task})
        problem = None if task.cancelled() else task.exception()
        return None if problem is None else f"the fault's background task failed: {problem}"


async def sleep_random(span_ms: tuple[int, int], draws: random.Random) -> None:
    """Sleep for a random time within `span_ms`, given as (low, high) in milliseconds."""
    await asyncio.sleep(draws.uniform(*span_ms) / 1000)
