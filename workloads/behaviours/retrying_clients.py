"""The workload `retries`: clients that retry a call whose outcome is unknown.

After a timeout, a client reconnects and repeats its acquire or, more importantly, its release of the same token. The
first request may have taken effect or may still be in flight. Another client may hold the lock by then, and the second
release must not release that grant.

Clients also work in pairs: one sends a duplicate of each of the other's releases, without waiting for a timeout. See
`workloads.behaviours.hedged_releases`.
"""

from __future__ import annotations

from dataclasses import dataclass

from checker.history import Event
from workloads.behaviours.mutex import Mutex
from workloads.generators.client_state_machine import NS_PER_MS, Agenda, retried
from workloads.generators.seeds import Seed
from workloads.spec import WorkloadSpec

ATTEMPTS_MAX = 5
PAUSE_NS = 5 * NS_PER_MS


@dataclass(frozen=True, slots=True)
class Retries:
    """The behaviour of one `retries` client."""

    spec: WorkloadSpec

    def begin(self, seed: Seed, turn: int) -> Agenda:
        return Mutex(self.spec).begin(seed, turn)

    def react(self, seed: Seed, agenda: Agenda, event: Event) -> Agenda:
        return Mutex(self.spec).react(seed, agenda, event)

    def resume_after_unknown(self, agenda: Agenda) -> Agenda:
        done = agenda[0]
        return () if done.attempt + 1 >= ATTEMPTS_MAX else (retried(done, PAUSE_NS), *agenda[1:])
