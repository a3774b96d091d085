"""Hedged releases: a second thread repeats the first thread's release over its own connection.

This models a client that asks another node without waiting for a timeout, so the same release is in flight twice. Only
one of the two may succeed, and neither may release the next holder's lock.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from checker.history import Event
from workloads.generators.client_state_machine import NS_PER_MS
from workloads.generators.generator import PENDING, Answer, Context, Generator, Op, Wait, earliest
from workloads.generators.seeds import Seed

#: The range of the delay before the second release, in ms.
LATER_MS = (0, 12)

HEDGED_SHARE = 0.5


@dataclass(frozen=True, slots=True)
class HedgedReleases:
    """A generator that runs `inner` on thread `first`, and sends a copy of some of its releases on thread `second`.

    `seen` counts the releases so far. `again` is the copy to send at `due_ns`.
    """

    inner: Generator
    first: int
    second: int
    seed: Seed
    seen: int = 0
    again: Op | None = None
    due_ns: int = 0

    def op(self, ctx: Context) -> Answer:
        wait = PENDING
        if self.again is not None and self.second in ctx.free:
            if ctx.time >= self.due_ns:
                return self.again, replace(self, again=None)
            wait = Wait(self.due_ns)
        answer, inner = self.inner.op(ctx.only(self.first))
        after = replace(self, inner=inner)
        if isinstance(answer, Wait):
            return earliest(answer, wait), after
        if answer is None and self.again is not None:
            return wait, after
        return answer, after

    def update(self, ctx: Context, event: Event) -> Generator:
        if ctx.thread_of(event) != self.first:
            return self
        after = replace(self, inner=self.inner.update(ctx.only(self.first), event))
        if event.type != "invoke" or event.f != "release" or self.again is not None:
            return after
        draws = self.seed.split(self.seen)
        after = replace(after, seen=self.seen + 1)
        if not draws.split("hedged").chance(HEDGED_SHARE):
            return after
        due_ns = event.time + draws.split("later").between(*LATER_MS) * NS_PER_MS
        twin = Op(self.second, "release", event.key, event.value, prompt=True)
        return replace(after, again=twin, due_ns=due_ns)
