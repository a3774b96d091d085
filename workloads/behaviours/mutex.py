"""The workload `mutex`: acquire, hold and release, with an occasional inspect.

A share of the holders (`overrun`) outlives its lease. Half of them release late, when another client may hold the lock,
and half never release. Leases therefore end by expiry as well as by release.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from checker.history import Event
from cluster.systems.base import UNABLE
from workloads.generators.client_state_machine import NS_PER_MS, OBSERVATIONS, Agenda, Step, names, retried
from workloads.generators.seeds import Seed
from workloads.spec import WorkloadSpec

#: The attempt limit and the retry interval for a release that certainly had no effect.
RELEASE_ATTEMPTS_MAX = 5
RELEASE_PAUSE_NS = 100 * NS_PER_MS


@dataclass(frozen=True, slots=True)
class Mutex:
    """The behaviour of one `mutex` client."""

    spec: WorkloadSpec

    def begin(self, seed: Seed, turn: int) -> Agenda:
        key = self.spec.key_name(seed.split("key").between(1, self.spec.keys))
        if seed.split("looks").chance(self.spec.reads):
            return (Step("inspect", key),)
        return (acquisition(self.spec, seed, key),)

    def react(self, seed: Seed, agenda: Agenda, event: Event) -> Agenda:
        done, left = agenda[0], agenda[1:]
        if event.f == "release":
            return release_again(done, event) or left
        if (grant := names(event)) is not None:
            return self._hold(seed, done.key, grant)
        return left

    def _hold(self, seed: Seed, key: str, grant: dict[str, Any]) -> Agenda:
        hold_ms = seed.split("hold").between(*self.spec.hold_ms)
        if seed.split("overrun").chance(self.spec.overrun):
            if seed.split("forgets").chance(0.5):
                return ()
            hold_ms += overrun_ms(self.spec, seed)
        return (Step("release", key, grant, after_ns=hold_ms * NS_PER_MS),)


def acquisition(spec: WorkloadSpec, seed: Seed, key: str) -> Step:
    """Return an acquire step. If the spec allows waiting, half of the acquires queue and half do not."""
    wait_ms = spec.wait_ms if seed.split("waits").chance(0.5) else 0
    return Step("acquire", key, {"lease_ms": spec.lease_ms, "wait_ms": wait_ms})


def overrun_ms(spec: WorkloadSpec, seed: Seed) -> int:
    """Return how long a holder sleeps to outlive its lease: between 1 and 1.5 leases."""
    return spec.lease_ms + seed.split("late").between(0, spec.lease_ms // 2)


def release_again(done: Step, event: Event) -> Agenda:
    """Return a step that retries a failed release, if it had no effect and revealed nothing about the lock."""
    unsent = event.type == "fail" and event.error not in OBSERVATIONS and event.error != UNABLE
    if not unsent or done.attempt + 1 >= RELEASE_ATTEMPTS_MAX:
        return ()
    return (retried(done, RELEASE_PAUSE_NS),)
