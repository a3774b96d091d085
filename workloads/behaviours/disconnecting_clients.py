"""The workloads `ghost` and `late-ghost`: clients that disconnect before they learn the outcome of an acquire.

Most turns send an acquire and close the connection. A `ghost` closes it immediately: it cannot have acknowledged the
grant, so the service must release the lock at once, whatever the lease. A `late-ghost` closes it within a few
milliseconds, which hits every stage of the acquire; if it had already acknowledged the grant, the lock lasts for its
lease. The other turns are those of `mutex`, but no holder outlives its lease.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from checker.history import Event
from workloads.behaviours.mutex import Mutex, acquisition
from workloads.generators.client_state_machine import Agenda, Step
from workloads.generators.seeds import Seed
from workloads.spec import WorkloadSpec

GHOST_SHARE = 0.6

#: A late ghost disconnects within this many ms, which spans from before its request arrives to after the grant.
LATE_MS = 30


@dataclass(frozen=True, slots=True)
class Ghost:
    """The behaviour of one `ghost` or `late-ghost` client."""

    spec: WorkloadSpec
    late: bool

    def begin(self, seed: Seed, turn: int) -> Agenda:
        if not seed.split("ghost").chance(GHOST_SHARE):
            return self._calm().begin(seed, turn)
        key = self.spec.key_name(seed.split("key").between(1, self.spec.keys))
        step = acquisition(self.spec, seed, key)
        abandon_ms = seed.split("abandon").between(0, LATE_MS) if self.late else 0
        return (Step(step.f, key, {**(step.value or {}), "abandon_ms": abandon_ms}),)

    def react(self, seed: Seed, agenda: Agenda, event: Event) -> Agenda:
        """Return the client's next steps.

        If the acquire completed before the client could disconnect, the client continues as in the `mutex` workload.
        """
        return self._calm().react(seed, agenda, event)

    def _calm(self) -> Mutex:
        return Mutex(replace(self.spec, overrun=0.0))
