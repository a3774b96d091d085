"""Locks that are left: taken for longer than a run lasts by clients that never give them back.

They are what a service has to remember over restarts, snapshots and changes of leaders while it is busy with others,
and what its countdowns have to get right though nothing else ever waits for them. Any kind of client may leave some.
"""

from __future__ import annotations

from dataclasses import dataclass

from checker.history import Event
from workloads.behaviours import Agenda, Behaviour, Persistent, Step
from workloads.seeds import Seed
from workloads.spec import WorkloadSpec

#: The share of the turns that take a lock to leave it, or find it taken: where there are a few such locks, and many.
FEW, FEW_SHARE, MANY_SHARE = 10, 0.2, 0.8

#: Leases in ms: an hour or two, and a power of two, of which a counter that is too narrow leaves nothing. What is drawn
#: comes on top. None may end within a run: a node that starts counts it anew, and nobody waits for that in the end.
LEASES_MS = (3_600_000, 7_200_000, 1 << 22)
MORE_MS = 2_000


@dataclass(frozen=True, slots=True)
class Leaves:
    """One client's behaviour: that of `inner`, and some turns in between."""

    spec: WorkloadSpec
    inner: Behaviour

    def begin(self, seed: Seed, turn: int) -> Agenda | None:
        draws = seed.split("leaves")
        if not self._leaves(draws):
            return self.inner.begin(seed, turn)
        key = self.spec.key_name(self.spec.keys + draws.split("key").between(1, self.spec.left))
        lease_ms = draws.split("lease").pick(LEASES_MS) + draws.split("more").between(0, MORE_MS)
        return (Step("acquire", key, {"lease_ms": lease_ms, "wait_ms": 0}),)

    def react(self, seed: Seed, agenda: Agenda, event: Event) -> Agenda:
        return () if self._leaves(seed.split("leaves")) else self.inner.react(seed, agenda, event)

    def _leaves(self, draws: Seed) -> bool:
        return draws.chance(FEW_SHARE if self.spec.left <= FEW else MANY_SHARE)

    def persist(self, agenda: Agenda) -> Agenda:
        return self.inner.persist(agenda) if isinstance(self.inner, Persistent) else ()
