"""The workload `waiters`: long queues, in which waiters time out or die.

Every acquire queues, for between a fifth of the scenario's `wait` and four times it, and with varying leases, so that
timeouts race with releases. A share of the waiters disconnects while queued; a dead waiter at the head of the queue
must not block the others.
"""

from __future__ import annotations

from dataclasses import dataclass

from checker.history import Event
from workloads.behaviours.mutex import Mutex
from workloads.generators.client_state_machine import Agenda, Step
from workloads.generators.seeds import Seed
from workloads.spec import WorkloadSpec

DEAD_SHARE = 0.2
WAIT_FACTORS = (0.2, 1.0, 1.0, 4.0)

#: The longest lease, as a multiple of the scenario's.
WAITER_LEASES_MAX = 2


@dataclass(frozen=True, slots=True)
class Waiters:
    """The behaviour of one `waiters` client."""

    spec: WorkloadSpec

    def begin(self, seed: Seed, turn: int) -> Agenda:
        key = self.spec.key_name(seed.split("key").between(1, self.spec.keys))
        wait_ms = max(1, int(self.spec.wait_ms * seed.split("patience").pick(WAIT_FACTORS)))
        lease_ms = self.spec.lease_ms * seed.split("lease").between(1, WAITER_LEASES_MAX)
        value = {"lease_ms": lease_ms, "wait_ms": wait_ms}
        if seed.split("dies").chance(DEAD_SHARE):
            value["abandon_ms"] = seed.split("abandon").between(0, wait_ms)
        return (Step("acquire", key, value),)

    def react(self, seed: Seed, agenda: Agenda, event: Event) -> Agenda:
        return Mutex(self.spec).react(seed, agenda, event)
