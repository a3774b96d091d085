"""Abandoned locks: acquired with a lease longer than the run, and never released.

A service must keep them across restarts, snapshots and leader changes while it serves other keys, and must time them
correctly although no client waits for them. Any kind of workload can abandon locks; the scenario's workload field
`left` sets how many.
"""

from __future__ import annotations

from dataclasses import dataclass

from checker.history import Event
from workloads.generators.client_state_machine import Agenda, Behaviour, Step, SupportsResume
from workloads.generators.seeds import Seed
from workloads.spec import WorkloadSpec

#: The share of turns that try to acquire a lock to abandon: with up to `FEW` such locks, and with more.
FEW, FEW_SHARE, MANY_SHARE = 10, 0.2, 0.8

#: Leases in ms: one hour, two hours, and a power of two that a too-narrow counter truncates to 0. Up to `MORE_MS` is
#: added at random. None may expire during a run: a restarted node restarts the lease, and the final phase does not wait
#: for that.
LEASES_MS = (3_600_000, 7_200_000, 1 << 22)
MORE_MS = 2_000


@dataclass(frozen=True, slots=True)
class AbandonsLocks:
    """A client that behaves like `inner`, but sometimes acquires an extra key with a long lease and keeps it."""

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

    def resume_after_unknown(self, agenda: Agenda) -> Agenda:
        return self.inner.resume_after_unknown(agenda) if isinstance(self.inner, SupportsResume) else ()
