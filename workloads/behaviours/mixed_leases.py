"""The workload `mixed-leases`: short and long leases on the same keys.

It catches a service that assumes leases expire in grant order, or checks its timers too rarely.
"""

from __future__ import annotations

from dataclasses import dataclass

from msgspec.structs import replace

from checker.history import Event
from workloads.behaviours.mutex import Mutex
from workloads.generators.client_state_machine import Agenda
from workloads.generators.seeds import Seed
from workloads.spec import WorkloadSpec

#: A long lease as a multiple of the scenario's, and the share of turns that request one.
LONG_LEASES = 8
LONG_SHARE = 0.3


@dataclass(frozen=True, slots=True)
class MixedLeases:
    """The behaviour of one `mixed-leases` client.

    A lock with a long lease is either released as quickly as one with a short lease, or never released.
    """

    spec: WorkloadSpec

    def begin(self, seed: Seed, turn: int) -> Agenda:
        first, *rest = Mutex(self.spec).begin(seed, turn)
        if first.f == "acquire" and seed.split("long").chance(LONG_SHARE):
            value = {**(first.value or {}), "lease_ms": self.spec.lease_ms * LONG_LEASES}
            first = replace(first, value=value)
        return (first, *rest)

    def react(self, seed: Seed, agenda: Agenda, event: Event) -> Agenda:
        return Mutex(self.spec).react(seed, agenda, event)
