"""The workloads `worker`, `several-locks` and `read-write`: how programs use a client library's lock.

A worker acquires a lock, works and releases it, like a carefully written program. It sometimes checks that it still
holds the lock or renews it, and it retries a release that raised an error. An exception does not end the process, so
the library keeps its state.

`several-locks` holds two locks at once, acquired in key order to avoid deadlock. `read-write` acquires most locks in
shared mode.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from checker.history import Event
from checker.operations import SHARED
from workloads.behaviours.mutex import overrun_ms, release_again
from workloads.generators.client_state_machine import NS_PER_MS, Agenda, Step, names, retried
from workloads.generators.seeds import Seed
from workloads.spec import WorkloadSpec

#: The share of holds with a loss check or a renewal. If every hold had one, every fault would meet such a call.
ASKS_SHARE = 0.2
#: The attempt limit and the retry interval for a release that raises.
RELEASES_MAX = 4
AGAIN_NS = 1_000 * NS_PER_MS
#: The share of shared acquires in `read-write`. Readers must meet each other as well as writers.
READERS_SHARE = 0.7


@dataclass(frozen=True, slots=True)
class Worker:
    """The behaviour of one `worker` client.

    With `several`, half of the holders acquire a second lock. With `shares`, some acquire the lock as readers.
    """

    spec: WorkloadSpec
    several: bool = False
    shares: bool = False

    def begin(self, seed: Seed, turn: int) -> Agenda:
        return (self._acquire(seed, self.spec.key_name(seed.split("key").between(1, self.spec.keys))),)

    def _acquire(self, seed: Seed, key: str) -> Step:
        # Mix non-blocking acquires with short and full waits.
        wait_ms = int(self.spec.wait_ms * seed.split("wait").pick((0, 0, 0.25, 0.5, 1, 1)))
        reads = self.shares and seed.split("reads").chance(READERS_SHARE)
        value = {"lease_ms": self.spec.lease_ms, "wait_ms": wait_ms}
        return Step("acquire", key, {**value, SHARED: True} if reads else value)

    def react(self, seed: Seed, agenda: Agenda, event: Event) -> Agenda:
        done, left = agenda[0], agenda[1:]
        if event.f == "release":
            return (*release_again(done, event), *left)
        grant = names(event)
        if grant is None:
            return left
        work = self._work(seed.split(done.key), done.key, grant)
        second = () if left or not self.several else self._second(seed, done.key)
        return (*second, *work, *left)

    def _second(self, seed: Seed, first: str) -> Agenda:
        names = self.spec.key_names()[: self.spec.keys]
        later = names[names.index(first) + 1 :]
        if not later or not seed.split("second").chance(0.5):
            return ()
        return (self._acquire(seed.split("inner"), seed.split("inner").pick(later)),)

    def resume_after_unknown(self, agenda: Agenda) -> Agenda:
        """Continue after a library exception: retry a release, and skip any other step."""
        done, left = agenda[0], agenda[1:]
        if done.f == "release" and done.attempt + 1 < RELEASES_MAX:
            return (retried(done, AGAIN_NS), *left)
        return left

    def _work(self, seed: Seed, key: str, grant: dict[str, Any]) -> Agenda:
        work_ms = seed.split("hold").between(*self.spec.hold_ms)
        if seed.split("overrun").chance(self.spec.overrun):
            work_ms += overrun_ms(self.spec, seed)
        release = Step("release", key, grant, after_ns=work_ms * NS_PER_MS)
        if not self.spec.asks or not seed.split("asks").chance(ASKS_SHARE):
            return (release,)
        before_ms = seed.split("when").between(0, work_ms)
        f = seed.split("question").pick(self.spec.asks)
        value = {**grant, "lease_ms": self.spec.lease_ms} if f == "renew" else grant
        question = Step(f, key, value, after_ns=before_ms * NS_PER_MS)
        return question, Step("release", key, grant, after_ns=(work_ms - before_ms) * NS_PER_MS)
