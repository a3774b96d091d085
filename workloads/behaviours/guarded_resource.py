"""The workload `guarded-resource`, which shows what fencing tokens prevent.

A holder writes with its token to a resource that checks tokens, and then writes the same value to a second, unguarded
resource. A fraction of the holders (`overrun`) sleep past their leases before writing, like a paused client. The
guarded resource must refuse the stale writes, and the unguarded one shows the updates that would have been lost.

The resource belongs to the testbed (`workloads.behaviours.protected_register`); only the lock is under test.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from checker.history import Event
from workloads.behaviours.mutex import acquisition, overrun_ms, release_again
from workloads.generators.client_state_machine import NS_PER_MS, Agenda, Step, names
from workloads.generators.seeds import Seed
from workloads.spec import WorkloadSpec

UNGUARDED: dict[str, Any] = {"guarded": False}


@dataclass(frozen=True, slots=True)
class GuardedResource:
    """The behaviour of one `guarded-resource` client.

    Thread t writes the values t, t + threads, t + 2 * threads, ..., so all values are unique.
    """

    spec: WorkloadSpec
    thread: int

    def begin(self, seed: Seed, turn: int) -> Agenda:
        key = self.spec.key_name(seed.split("key").between(1, self.spec.keys))
        if seed.split("looks").chance(self.spec.reads):
            return (seed.split("look").pick((Step("inspect", key), Step("read", key), Step("read", key, UNGUARDED))),)
        write = {"data": self.thread + turn * self.spec.clients}
        return (
            acquisition(self.spec, seed, key),
            Step("write", key, write),
            Step("write", key, write | UNGUARDED),
            Step("release", key),
        )

    def react(self, seed: Seed, agenda: Agenda, event: Event) -> Agenda:
        done, left = agenda[0], agenda[1:]
        if event.f == "release":
            return release_again(done, event) or left
        if event.f != "acquire":
            return left
        grant = names(event)
        if grant is None:
            return ()
        if grant.get("token") is None:  # a guard needs a token
            left = tuple(step for step in left if step.f != "write" or (step.value or {}).get("guarded") is False)
        return self._hold(seed, left, grant)

    def _hold(self, seed: Seed, work: Agenda, grant: dict[str, Any]) -> Agenda:
        """Return `work`, the steps that a lock holder performs, with pauses and the grant's identifiers added.

        The hold time is split at random into a pause before the writes and a pause after them.
        """
        hold_ms = seed.split("hold").between(*self.spec.hold_ms)
        before_ms = seed.split("before").between(0, hold_ms)
        after_ms = hold_ms - before_ms
        if seed.split("overrun").chance(self.spec.overrun):
            before_ms += overrun_ms(self.spec, seed)
        pauses_ms = (before_ms, *([0] * (len(work) - 2)), after_ms)
        return tuple(
            Step(step.f, step.key, {**grant, **(step.value or {})}, after_ns=pause_ms * NS_PER_MS)
            for step, pause_ms in zip(work, pauses_ms, strict=True)
        )
