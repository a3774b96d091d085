"""What generators under test are made of."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from checker.history import Event
from workloads.generators.generator import PENDING, Answer, Context, Generator, Op, Wait


@dataclass(frozen=True, slots=True)
class Repeat:
    """The same call without end; `make` gets the thread and how many came before."""

    make: Callable[[int, int], Op]
    count: int = 0

    def op(self, ctx: Context) -> Answer:
        if not ctx.free:
            return PENDING, self
        return self.make(ctx.free[0], self.count), Repeat(self.make, self.count + 1)

    def update(self, ctx: Context, event: Event) -> Generator:
        return self


@dataclass(frozen=True, slots=True)
class Delay:
    """At least `interval_ns` between the start of one op and the next."""

    interval_ns: int
    inner: Generator
    slot_ns: int = 0

    def op(self, ctx: Context) -> Answer:
        answer, inner = self.inner.op(ctx)
        if not isinstance(answer, Op):
            return answer, Delay(self.interval_ns, inner, self.slot_ns)
        if ctx.time < self.slot_ns:
            return Wait(self.slot_ns), self
        return answer, Delay(self.interval_ns, inner, ctx.time + self.interval_ns)

    def update(self, ctx: Context, event: Event) -> Generator:
        return Delay(self.interval_ns, self.inner.update(ctx, event), self.slot_ns)
