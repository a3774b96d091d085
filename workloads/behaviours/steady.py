"""The workload `steady`: load that keeps flowing through any faults, and that exposes what they have lost.

With a fixed set of keys, each call of unknown outcome may block one for a lease, until nearly all acquires are refused.
So here a key is dropped at its first error. The clients have two roles:

- *Writers* take a fresh key in each turn, and release it after their next acquire. A grant that was made just before
  or after a fault is the likeliest to be lost, so they keep such a one for `hold`, and renew it.
- *Rivals*, the first third of the clients, contend for `keys` keys. They also challenge the kept locks, and return to
  keys that were released. In the end every kept lock is challenged through every node.

With `overrun`, writers abandon that share of their kept locks, one each at most, so that a later run can demand them.
They also leave that share of their failed releases at that, as most applications do, instead of repeating them.

A rival holds nothing while it waits, and a writer never waits for another client, so a blocking lock cannot deadlock.

A lost leader leaves all open calls hanging until their timeouts, and no request would meet the new one in its first
moments. So half of each node's clients stay in reserve, and call one by one while the node is silent. Such a client
may be broken unnoticed, so in a *roll call* after the last fault, each must be granted one more fresh key.

Unlike other generators, this one changes in place, because its clients share their keys and make hundreds of calls a
second. No combinator may wrap it.
"""

from __future__ import annotations

import itertools
import random
from collections import defaultdict, deque
from dataclasses import dataclass, field
from typing import Any

from checker.error_reasons import GAVE_UP
from checker.history import Event
from workloads.generators.client_state_machine import NS_PER_MS, OBSERVATIONS, names
from workloads.generators.generator import Answer, Context, Generator, Op, Wait
from workloads.spec import WorkloadSpec

KIND = "steady"
#: Signals: a fault is about to begin or to end; no more faults follow, and every node serves; the time for recovery
#: is over. The last two end the workload.
FAULTS_CHANGE, ROLL_CALL, FAULTS_OVER = "faults.change", "faults.roll-call", "faults.over"
#: Signals: nodes are returning, so no fault is near; the next may come at any moment.
LULL, SURGE = "faults.lull", "faults.surge"
#: The most calls a second during a lull.
LULL_RATE = 100

#: Without this rest after an error, the clients of a dead node would take the CPU from the others.
BACKOFF_MS = 100, 700
#: How late an idle client may notice that a release or a renewal is due.
IDLE_NS = 100 * NS_PER_MS
#: A call that has been open for this long may stay so until its timeout.
STUCK_NS = 500 * NS_PER_MS
#: The locks that one writer keeps. Each may take a connection from a small pool.
KEPT_MAX = 3
#: The share of the grants that are kept although no fault was near.
KEPT_SHARE = 0.005
#: The longest hold of a contended key.
CONTENDED_NS = 40 * NS_PER_MS
#: How long the last challenges may take. Those of a blocking lock end only with the release.
CHALLENGES_NS = 2000 * NS_PER_MS
#: How many released keys are remembered.
RELEASED_MAX = 50
#: A lock that lasts as long as its client is blocked until a release gets through.
RELEASES_MAX = 3


@dataclass(slots=True, eq=False)
class _Hold:
    key: str
    grant: dict[str, Any]
    #: The number of changes of the faults before it was requested.
    changes: int
    release_ns: int
    renew_ns: int | None = None
    releases: int = 0


@dataclass(slots=True)
class _Client:
    is_rival: bool
    #: When it made its last acquire, and how many mean intervals it waits for the next.
    turn_ns: int = 0
    intervals: float = 0
    #: When it may make its next call of any kind.
    rested_ns: int = 0
    holds: list[_Hold] = field(default_factory=list)
    #: A writer's last grant, which it has not yet decided to keep or to release.
    latest: _Hold | None = None
    #: The number of changes of the faults before its last acquire, and before the last grant that it let go.
    changes: int = 0
    seen_changes: int = 0
    challenges: list[str] = field(default_factory=list)
    calling: bool = False
    #: The key and the wait of its latest call.
    key: str | None = None
    wait_ms: int | None = None
    calls: int = 0
    node: str | None = None
    has_abandoned: bool = False
    #: Whether it has yet to be granted a lock in the roll call, and whether it has tried.
    awaited: bool = False
    answering: bool = False


@dataclass(slots=True)
class _Node:
    clients: set[int] = field(default_factory=set)
    #: When each open call began, by client, and when the last one succeeded.
    calls_ns: dict[int, int] = field(default_factory=dict)
    served_ns: int = 0

    def is_crowded(self, now: int) -> bool:
        """Return whether its idle clients must stay in reserve."""
        recent = sum(now - began < STUCK_NS for began in self.calls_ns.values())
        serving = now - self.served_ns < STUCK_NS
        return recent >= (len(self.clients) / 2 if serving else 1)


class Steady:
    def __init__(self, spec: WorkloadSpec, seed: int, time_limit_ns: int) -> None:
        self._spec = spec
        self._draws = random.Random(f"{seed}/steady")
        self._end_ns = time_limit_ns
        self._limit_ns = time_limit_ns
        self._ending = False
        self._changes = 0
        self._rate = spec.rate
        # Runs with other seeds may have left locks on the same servers.
        tag = f"{self._draws.getrandbits(32):08x}"
        self._fresh = (f"{spec.prefix}s{tag}-{number}" for number in itertools.count(1))
        self._contended = [next(self._fresh) for _ in range(spec.keys)]
        self._kept: deque[str] = deque()
        self._released: deque[str] = deque(maxlen=RELEASED_MAX)
        #: The keys that a call of unknown outcome may have left taken.
        self._blocked: set[str | None] = set()
        #: The waits that the lock has been seen to end with a refusal.
        self._limited_ms: set[int | None] = set()
        self._nodes: defaultdict[str, _Node] = defaultdict(_Node)
        rivals = max(1, spec.clients // 3)
        self._clients = [_Client(is_rival=thread < rivals) for thread in range(spec.clients)]

    def op(self, ctx: Context) -> Answer:
        if ctx.time >= self._end_ns and not self._ending:
            self._wind_down(ctx.time)
        if self._ending and self._is_done(ctx.time):
            return None, self
        wake_ns = ctx.time + IDLE_NS
        crowded = {name for name, node in self._nodes.items() if node.is_crowded(ctx.time)}
        for thread in ctx.free:
            if self._clients[thread].node in crowded and not self._clients[thread].awaited:
                continue
            step = self._next(thread, ctx.time)
            if isinstance(step, Op):
                self._clients[thread].calling = True
                self._clients[thread].calls += 1
                return step, self
            wake_ns = min(wake_ns, step)
        return Wait(wake_ns), self

    def _next(self, thread: int, now: int) -> Op | int:
        """Return the client's call if one is due, or else when (ns) to look again."""
        client = self._clients[thread]
        if client.calls == self._spec.operations:
            return now + IDLE_NS
        if now < client.rested_ns:
            return client.rested_ns
        if (upkeep := self._release_or_renewal(thread, now)) is not None:
            return upkeep
        if client.is_rival and client.holds:
            return client.holds[0].release_ns
        if client.challenges:
            return self._acquire(thread, client.challenges.pop())
        if client.awaited:
            client.answering = True
            client.rested_ns = now + IDLE_NS
            return self._acquire(thread, next(self._fresh))
        if self._ending:
            return now + IDLE_NS
        turns_per_s = self._rate / self._spec.clients / 2
        if now < (due_ns := client.turn_ns + round(client.intervals * 1e9 / turns_per_s)):
            return due_ns
        client.turn_ns = now
        client.intervals = self._draws.uniform(0, 2)
        client.changes = self._changes
        return self._rival_turn(thread) if client.is_rival else self._acquire(thread, next(self._fresh))

    def _release_or_renewal(self, thread: int, now: int) -> Op | None:
        for hold in self._clients[thread].holds:
            if hold.release_ns <= now:
                return Op(thread, "release", hold.key, hold.grant)
            if hold.renew_ns is not None and hold.renew_ns <= now:
                return Op(thread, "renew", hold.key, {**hold.grant, "lease_ms": self._spec.lease_ms})
        return None

    def _rival_turn(self, thread: int) -> Op:
        choice = self._draws.random()
        if choice < 0.3 and self._kept:
            self._kept.rotate()
            return self._acquire(thread, self._kept[0])
        if choice < 0.4 and self._released:
            return self._acquire(thread, self._released.popleft())
        wait_ms = self._draws.choice((0, self._spec.wait_ms))
        return self._acquire(thread, self._draws.choice(self._contended), wait_ms)

    def _acquire(self, thread: int, key: str, wait_ms: int = 0) -> Op:
        return Op(thread, "acquire", key, {"lease_ms": self._spec.lease_ms, "wait_ms": wait_ms})

    def update(self, ctx: Context, event: Event) -> Generator:
        thread = ctx.thread_of(event)
        if thread is None:
            self._signalled((event.value or {}).get("name"), ctx.time)
            return self
        client = self._clients[thread]
        client.node = client.node or str(event.node)
        node = self._nodes[client.node]
        if event.type == "invoke":
            client.key, client.wait_ms = event.key, (event.value or {}).get("wait_ms")
            node.clients.add(thread)
            node.calls_ns[thread] = event.time
        else:
            node.calls_ns.pop(thread, None)
            if event.type == "ok":
                node.served_ns = event.time
            self._completed(client, event)
        return self

    def _signalled(self, signal: object, now: int) -> None:
        if signal == FAULTS_CHANGE:
            self._changes += 1
        elif signal == LULL:
            self._rate = min(self._spec.rate, LULL_RATE)
        elif signal == SURGE:
            self._rate = self._spec.rate
        elif signal in (ROLL_CALL, FAULTS_OVER):
            self._end_ns = min(self._end_ns, now)
            for client in self._clients:
                client.awaited = signal == ROLL_CALL

    def _completed(self, client: _Client, event: Event) -> None:
        answered = event.type == "ok" or event.error in (*OBSERVATIONS, GAVE_UP)
        if not answered:
            self._blocked.add(event.key)
            client.rested_ns = event.time + self._draws.randint(*BACKOFF_MS) * NS_PER_MS
        if event.type == "info" and not answered and event.key in self._contended:
            self._contended[self._contended.index(event.key)] = next(self._fresh)
        # The harness records a release, which was never called, for each lock of a client whose process has ended.
        called = client.calling
        client.calling = False
        if event.f == "acquire":
            if answered and event.type != "ok":
                self._limited_ms.add(client.wait_ms)
            self._acquired(client, event)
            return
        hold = next((one for one in client.holds if one.key == event.key), None)
        if hold is None:
            return
        if event.f == "renew":
            self._renewed(hold, event, answered=answered)
        else:
            self._release_ended(client, hold, event, final=answered or not called)

    def _release_ended(self, client: _Client, hold: _Hold, event: Event, *, final: bool) -> None:
        hold.releases += 1
        if hold.key in self._kept:
            self._kept.remove(hold.key)
        if final or hold.releases >= RELEASES_MAX or self._gives_up(client):
            client.holds.remove(hold)
        if event.type == "ok" and not client.is_rival:
            self._released.append(hold.key)

    def _gives_up(self, client: _Client) -> bool:
        return not client.is_rival and self._draws.random() < self._spec.overrun

    def _acquired(self, client: _Client, event: Event) -> None:
        now = event.time
        if client.latest is not None and client.latest in client.holds:
            self._keep_or_release(client, client.latest, now)
        client.latest = None
        grant = names(event)
        if grant is None or event.key is None:
            return
        client.awaited = client.awaited and not client.answering
        hold = _Hold(event.key, grant, client.changes, now + self._draws.randint(0, CONTENDED_NS))
        client.holds.append(hold)
        if not client.is_rival and not self._ending:
            hold.release_ns = now + self._draws.randint(*self._spec.hold_ms) * NS_PER_MS
            self._renewed(hold, event, answered=True)
            client.latest = hold

    def _keep_or_release(self, client: _Client, hold: _Hold, now: int) -> None:
        near_fault = client.seen_changes != self._changes
        client.seen_changes = hold.changes
        # The fewer places are left, the less likely one is taken, so that later faults find some too.
        share = 0.4 ** len(client.holds) if near_fault else KEPT_SHARE
        if len(client.holds) > KEPT_MAX or self._draws.random() >= share:
            hold.release_ns = now
        elif self._spec.overrun and not client.has_abandoned and self._draws.random() < self._spec.overrun:
            client.has_abandoned = True
            client.holds.remove(hold)
        else:
            self._kept.append(hold.key)

    def _renewed(self, hold: _Hold, event: Event, *, answered: bool) -> None:
        if event.type == "ok" and "renew" in self._spec.asks:
            hold.renew_ns = event.time + self._spec.lease_ms * NS_PER_MS // 3
        elif answered and event.type != "ok":
            hold.release_ns = event.time

    def _wind_down(self, now: int) -> None:
        self._ending = True
        self._end_ns = now
        for client in self._clients:
            client.latest = None
        for node in self._nodes:
            rivals = [client for client in self._clients if client.is_rival and client.node == node]
            keys = self._draws.sample(self._kept, len(self._kept))
            for place, rival in enumerate(rivals):
                rival.challenges = keys[place :: len(rivals)]

    def _is_done(self, now: int) -> bool:
        """Release the kept locks once the challenges are over, and return whether that has happened."""
        challenging = any(one.is_rival and (one.challenges or one.calling) for one in self._clients)
        if challenging and now < self._end_ns + CHALLENGES_NS:
            return False
        for client in self._clients:
            client.challenges.clear()
            for hold in client.holds:
                hold.release_ns = now
        if now < self._limit_ns and any(map(self._is_in_roll_call, self._clients)):
            return False
        busy = any(client.holds or client.calling for client in self._clients)
        return not busy or now >= self._end_ns + 2 * CHALLENGES_NS

    def _is_in_roll_call(self, client: _Client) -> bool:
        """Return whether to wait for the client's grant. A lock that cannot refuse may rightly wait for a lease."""
        is_acquiring = client.is_rival and client.calling and not client.holds
        may_block = is_acquiring and client.key in self._blocked and client.wait_ms not in self._limited_ms
        return client.awaited and not may_block and client.calls != self._spec.operations
