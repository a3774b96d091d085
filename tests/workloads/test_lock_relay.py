"""The relay against locks of each form, in virtual time. The checker judges the history and counts its chances."""

import asyncio
import itertools
import math

import pytest

import checker
from checker import Options, Promises
from checker.claims.ghost_locks import KEEPER
from checker.error_reasons import DIED
from checker.history import NEMESIS, Event
from checker.promise_list import of_promises
from cluster import places
from cluster.systems.base import Outcome
from tests.workloads.virtual import S
from workloads.interpreter import Interpreter
from workloads.lock_relay import ROUNDS_MAX, TEAMS, LockRelay, RelayPlan
from workloads.spec import WorkloadSpec

LEASE_S = 2
FIXED = Promises()
SESSION = Promises(lease="session", session_timeout_s=4)


def now():
    return asyncio.get_running_loop().time()


class Lock:
    """A lock with one `quirk`, which is also each of its clients, and records their pauses."""

    def __init__(self, promises, quirk):
        self.promises, self.quirk = promises, quirk
        self.ends, self.events = {}, []
        self.grants = itertools.count(1)
        self.old_end = math.inf

    def record(self, *fields, **named):
        self.events.append(Event(len(self.events), round(now() * S), *fields, **named))
        return self.events[-1]

    async def connect(self, node, thread):
        return self

    async def close(self):
        self.ends.clear()

    async def tick(self):
        await asyncio.sleep(0.9 if self.quirk == "slow start" and now() < 6 else 0.01)
        self.ends = {grant: end for grant, end in self.ends.items() if now() < end}

    def end(self):
        if self.promises.lease != "ends" or self.quirk == "no expiry":
            return math.inf
        if self.quirk == "old expiry" and now() < self.old_end < math.inf:
            return self.old_end
        return now() + LEASE_S * (0.9 if self.quirk == "short lease" else 1)

    async def acquire(self, key, lease_ms, wait_ms):
        until = math.inf if self.quirk == "blocks" else now() + wait_ms / 1000
        await self.tick()
        while len(self.ends) >= self.promises.permits:
            if now() >= until:
                return Outcome("fail", error="held")
            await self.tick()
        self.ends[grant := next(self.grants)] = self.end()
        return Outcome("ok", {"grant": grant})

    async def release(self, key, grant):
        await self.tick()
        if grant not in self.ends:
            return self.late("release")
        self.old_end = self.ends.pop(grant)
        return Outcome("ok")

    async def renew(self, key, grant, lease_ms):
        await self.tick()
        if grant not in self.ends:
            return self.late("renewal")
        if self.quirk != "renewal ignored":
            self.ends[grant] = self.end()
        return Outcome("ok")

    def late(self, call):
        if self.quirk == f"late {call} frees":
            self.ends.clear()
        return Outcome("fail", error="not-held")

    def pause(self, threads):
        self.paused = [f"client-{thread}" for thread in threads]
        self.ends = dict.fromkeys(self.ends, now() + self.promises.session_timeout_s)
        return self.record_pause("inject", "injected")

    def resume(self):
        return self.record_pause("heal", "healed")

    def record_pause(self, *actions):
        for action in actions:
            self.record(
                NEMESIS, "info", "client-pause", value={"fault": "f0", "action": action, "targets": self.paused}
            )
        return lambda: True


def played(promises, quirk=None, asks=("renew",)):
    lock, threads = Lock(promises, quirk), TEAMS * promises.permits
    spec = WorkloadSpec("mutex", threads, 1, 1.0, LEASE_S * 1000, (0, 0), asks=asks)

    async def main():
        clients = Interpreter(
            connect=lock.connect, nodes=["n1"], threads=threads, record=lock.record, clock=lambda: round(now() * S)
        )
        await clients.run(LockRelay(RelayPlan(spec, promises, pauses=promises is SESSION), lock))
        lock.record(NEMESIS, "info", "phase", value={"name": "main", "clients": threads})
        # By a keeper's call, the checker knows that a lock without refusals blocks.
        lock.record(0, "invoke", "acquire", key="kept", value={"lease_ms": 60_000, "step": KEEPER})

    with asyncio.Runner(loop_factory=places.loop_factory("sim")) as runner:
        runner.run(main())
    claims = ["permits" if promises.permits > 1 else "mutual-exclusion", "available", "told"]
    return lock, checker.check(lock.events, claims, Options(promises=promises, nodes=1))


@pytest.mark.parametrize(
    ("promises", "quirk", "asks"),
    [
        (FIXED, None, ("renew",)),
        (FIXED, None, ()),
        (FIXED, "slow start", ("renew",)),
        (FIXED, "blocks", ("renew",)),
        (Promises(permits=2), None, ("renew",)),
        (SESSION, None, ("renew",)),
        (SESSION, "blocks", ()),
        (Promises(lease="never"), None, ()),
    ],
)
def test_a_correct_lock_passes_with_a_chance_for_each_rule(promises, quirk, asks):
    lock, results = played(promises, quirk, asks)
    assert not results.violated
    assert not lock.ends
    counts = of_promises(results.chances)
    assert counts
    assert [rule.key for rule, count in counts.items() if rule.row is None and not count] == []


def test_a_session_without_a_timeout_is_taken_over_from_a_dead_holder():
    lock, results = played(Promises(lease="session"))
    (death,) = (event.index for event in lock.events if event.error == DIED)
    assert not results.violated
    assert (lock.events[death + 2].f, lock.events[death + 2].type) == ("acquire", "ok")


@pytest.mark.parametrize(
    ("promises", "quirk"),
    [
        (FIXED, "short lease"),
        (FIXED, "old expiry"),
        (FIXED, "no expiry"),
        (FIXED, "renewal ignored"),
        (FIXED, "late release frees"),
        (FIXED, "late renewal frees"),
        (Promises(permits=2), "short lease"),
        (SESSION, "late release frees"),
    ],
)
def test_a_lock_that_breaks_one_rule_fails(promises, quirk):
    assert played(promises, quirk)[1].violated


@pytest.mark.parametrize(("quirk", "rounds"), [(None, 1), ("slow start", 2), ("renewal ignored", ROUNDS_MAX)])
def test_a_round_is_repeated_only_if_no_rival_was_refused_late_in_a_lease(quirk, rounds):
    lock, _ = played(FIXED, quirk)
    assert sum(bool((event.value or {}).get("wait_ms")) for event in lock.events) == rounds
