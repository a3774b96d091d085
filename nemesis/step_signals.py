"""Named signals that let a scripted step or a fault wait for another one, rather than for a fixed time.

A step with the id X signals `X.started` and, when it has finished, `X`. A fault with the id F signals `F.started` when
it has been applied, `F` when its effect is verified, `F.replaced` when a node that it spares is known to lead, and
`F.healed` when it is over. A skipped step or fault emits all its signals, and so does a fault that ends, so nothing
waits forever.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterable
from contextvars import ContextVar

STARTED, REPLACED, HEALED = ".started", ".replaced", ".healed"
#: In `until` of a held message: the client has closed the connection, or its step has finished.
TIMEOUT = "timeout"

#: Emits `F.started` for the fault that the current task applies.
on_applied: ContextVar[Callable[[], object]] = ContextVar("on_applied", default=lambda: None)


def applied() -> None:
    """Report that the current fault is in place. An injector calls this before a verification that takes time."""
    on_applied.get()()


class Signals:
    def __init__(self, forward: Callable[[str], object] = lambda _: None) -> None:
        """`forward` is a callback that delivers each signal of a fault to the workload, whose steps may wait for it."""
        self._events: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)
        self._forward = forward

    def from_step(self, name: str) -> None:
        self._events[name].set()

    def from_fault(self, name: str) -> None:
        if not self.given(name):
            self._events[name].set()
            self._forward(name)

    def announce(self, name: str) -> None:
        """Pass the workload a signal that may recur, and that no fault waits for."""
        self._forward(name)

    def clear(self) -> None:
        """Forget all signals, for a story's next round."""
        self._events.clear()

    def given(self, name: str) -> bool:
        return self._events[name].is_set()

    async def wait(self, names: Iterable[str]) -> None:
        """Wait until all the named signals have been emitted."""
        for name in names:
            await self._events[name].wait()
