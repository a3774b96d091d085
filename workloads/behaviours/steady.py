"""The workload `steady`: load that keeps flowing through any faults, and that exposes what they have lost.

With a fixed set of keys, each call of unknown outcome may block one for a lease, until nearly all acquires are refused.
So here a key is dropped at its first error. The clients have two roles:

- *Writers* take a fresh key in each turn, and release it after their next grant. A failover is likeliest to lose the
  last grants before it, and a returning node the first ones after it. So the writers keep those on both sides of each
  silence of their node, for `hold` or until newer ones need the room, and renew them.
- *Rivals*, the first third of the clients, contend for `keys` keys. They also challenge the kept locks, and return to
  keys that were released. After a silence another node may lead, so they ask for some of both at once. In the end
  every kept lock is challenged through every node.

Many services replicate even a refused acquire. On a node that has lost the grant, that acquire takes the key, and every
later challenge is refused there too. So some kept locks are *spared* for a silence or two, until such a node may lead.

If a rival wins a kept lock, which may have expired, its writer releases late. That must not free it for a third client.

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
from workloads.behaviours.node_activity import NodeActivity
from workloads.generators.client_state_machine import NS_PER_MS, OBSERVATIONS, names
from workloads.generators.generator import Answer, Context, Generator, Op, Wait
from workloads.spec import WorkloadSpec

KIND = "steady"
#: Signals: a fault is about to begin or to end; no more faults follow, and every node serves; the time for recovery
#: is over. The last two end the workload.
FAULTS_CHANGE, ROLL_CALL, FAULTS_OVER = "faults.change", "faults.roll-call", "faults.over"
#: Signals: nodes are returning, so no fault is near; the next may come at any moment.
LULL, SURGE = "faults.lull", "faults.surge"
#: A lull has this share of the calls that the service answers at full load, within these calls a second.
LULL_SHARE, LULL_RATE_MIN, LULL_RATE = 0.2, 20, 100

#: Without this rest after an error, the clients of a dead node would take the CPU from the others.
BACKOFF_MS = 100, 700
#: How late an idle client may notice that a release or a renewal is due.
IDLE_NS = 100 * NS_PER_MS
#: The locks that one writer keeps. Each may take a connection from a small pool.
KEPT_MAX = 3
#: How many of a node's grants are kept on each side of a silence, and how many keys it is then asked for.
KEPT_PER_SILENCE, ASKED_PER_SILENCE = 2, 12
#: The most silences of its node for which a lock is spared. In a relay, a node leads two failovers after its fault.
SPARED_MAX = 2
#: The share of the other grants that are kept.
KEPT_SHARE = 0.005
#: The longest hold of a contended key.
CONTENDED_NS = 40 * NS_PER_MS
#: How long a rival holds a kept lock that it has won: enough for the late release and another challenge.
SUPERSEDING_NS = 1000 * NS_PER_MS
#: How long the last challenges may take. Those of a blocking lock end only with the release.
CHALLENGES_NS = 2000 * NS_PER_MS
#: How many released keys are remembered.
RELEASED_MAX = 50
#: A lock that lasts as long as its client is blocked until a release gets through.
RELEASES_MAX = 3


@dataclass(slots=True, eq=False)
class _Hold:
    client: _Client
    key: str
    grant: dict[str, Any]
    granted_ns: int
    release_ns: int
    renew_ns: int | None = None
    releases: int = 0
    #: Whether a rival has been granted its key.
    is_superseded: bool = False
    #: How many more silences of its node precede its first challenge.
    spared: int = 0


@dataclass(slots=True)
class _Client:
    is_rival: bool
    #: When it made its last acquire, and how many mean intervals it waits for the next.
    turn_ns: int = 0
    intervals: float = 0
    #: When it may make its next call of any kind, and until when it was found to have none to make.
    rested_ns: int = 0
    idle_ns: int = 0
    holds: list[_Hold] = field(default_factory=list)
    #: A writer's last grant, which it has not yet decided to keep or to release.
    latest: _Hold | None = None
    #: The keys of the calls that have failed since it last got an answer.
    failed: set[str | None] = field(default_factory=set)
    calling: bool = False
    #: The key and the wait of its latest call.
    key: str | None = None
    wait_ms: int | None = None
    calls: int = 0
    node: _Node | None = None
    has_abandoned: bool = False
    #: Whether it has yet to be granted a lock in the roll call, and whether it has tried.
    awaited: bool = False
    answering: bool = False


@dataclass(slots=True, eq=False)
class _Node(NodeActivity):
    #: How many of its next grants are kept, and the keys that its rivals ask for next.
    to_keep: int = 1
    questions: list[str] = field(default_factory=list)


class Steady:
    def __init__(self, spec: WorkloadSpec, seed: int, time_limit_ns: int) -> None:
        self._spec = spec
        self._draws = random.Random(f"{seed}/steady")
        self._end_ns = time_limit_ns
        self._limit_ns = time_limit_ns
        self._ending = False
        self._rate = spec.rate
        # Runs with other seeds may have left locks on the same servers.
        tag = f"{self._draws.getrandbits(32):08x}"
        self._fresh = (f"{spec.prefix}s{tag}-{number}" for number in itertools.count(1))
        self._contended = [next(self._fresh) for _ in range(spec.keys)]
        self._kept: dict[str, _Hold] = {}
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
        now = ctx.time
        wake_ns = now + IDLE_NS
        crowded = [node for node in self._nodes.values() if node.is_crowded(now)]
        for thread in ctx.free:
            client = self._clients[thread]
            if client.node in crowded and not client.awaited:
                continue
            if client.idle_ns <= now:
                step = self._next(thread, now)
                if isinstance(step, Op):
                    client.calling = True
                    client.calls += 1
                    return step, self
                client.idle_ns = min(step, now + IDLE_NS)
            wake_ns = min(wake_ns, client.idle_ns)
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
        if client.is_rival and client.node is not None and client.node.questions:
            return self._acquire(thread, client.node.questions.pop())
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
        return self._rival_turn(thread) if client.is_rival else self._acquire(thread, next(self._fresh))

    def _release_or_renewal(self, thread: int, now: int) -> Op | None:
        client = self._clients[thread]
        for hold in client.holds:
            if hold.release_ns <= now and not self._postpones_releases(client):
                return Op(thread, "release", hold.key, hold.grant)
            if hold.renew_ns is not None and hold.renew_ns <= now < hold.release_ns:
                return Op(thread, "renew", hold.key, {**hold.grant, "lease_ms": self._spec.lease_ms})
        return None

    def _postpones_releases(self, client: _Client) -> bool:
        """Return whether it is a writer in an outage. A new leader should begin with grants, whose loss shows."""
        return bool(client.failed) and not (client.is_rival or self._ending) and len(client.holds) <= KEPT_MAX + 1

    def _challenged(self) -> list[str]:
        """Return the kept keys that are not spared, the oldest first."""
        return [key for key, hold in self._kept.items() if not hold.spared]

    def _rival_turn(self, thread: int) -> Op:
        choice = self._draws.random()
        if choice < 0.3 and (keys := self._challenged()):
            return self._acquire(thread, self._draws.choice(keys))
        if choice < 0.4 and self._released:
            return self._acquire(thread, self._released.popleft())
        wait_ms = self._draws.choice((0, self._spec.wait_ms))
        return self._acquire(thread, self._draws.choice(self._contended), wait_ms)

    def _acquire(self, thread: int, key: str, wait_ms: int = 0) -> Op:
        # A key that kept failing during an outage, and is never tried again, would look as if it had not recovered.
        if key in self._clients[thread].failed:
            key = next(self._fresh)
        return Op(thread, "acquire", key, {"lease_ms": self._spec.lease_ms, "wait_ms": wait_ms})

    def update(self, ctx: Context, event: Event) -> Generator:
        thread = ctx.thread_of(event)
        if thread is None:
            self._signalled((event.value or {}).get("name"), ctx.time)
            return self
        client = self._clients[thread]
        node = client.node = client.node or self._nodes[str(event.node)]
        if event.type == "invoke":
            client.key, client.wait_ms = event.key, (event.value or {}).get("wait_ms")
            node.note_call(thread, event.time)
            return self
        node.calls_ns.pop(thread, None)
        answered = event.type == "ok" or event.error in (*OBSERVATIONS, GAVE_UP)
        if not answered:
            self._failed(client, event)
        elif event.error != GAVE_UP:  # a waiter may give up without having reached its node
            client.failed.clear()
            if node.note_answer(event.time) and not self._ending:
                self._resumed(node, event.time)
        self._completed(client, event, answered=answered)
        return self

    def _resumed(self, node: _Node, now: int) -> None:
        """Keep the grants on both sides of the node's silence, and ask it about earlier ones."""
        latest = [client.latest for client in self._clients if client.node is node and client.latest is not None]
        latest = sorted(latest, key=lambda hold: hold.granted_ns)[-KEPT_PER_SILENCE:]
        recent = self._challenged()[-2 * ASKED_PER_SILENCE :]
        node.questions = self._draws.sample(recent, min(ASKED_PER_SILENCE, len(recent)))
        spared = [hold for hold in self._kept.values() if hold.spared and hold.client.node is node]
        for hold in spared:
            hold.spared -= 1
        node.questions += [hold.key for hold in spared if not hold.spared]
        node.to_keep = KEPT_PER_SILENCE
        for hold in latest:
            self._keep(hold, now)
        node.questions += [hold.key for hold in latest if hold.key in self._kept]
        if self._released:  # asked first: a token counter that has fallen back soon catches up with this key's token
            node.questions.append(self._released.pop())

    def _signalled(self, signal: object, now: int) -> None:
        if signal == FAULTS_CHANGE and self._nodes:  # a clock jump or a transfer may cause no silence
            node = self._draws.choice(list(self._nodes.values()))
            node.to_keep = max(1, node.to_keep)
        elif signal == LULL:
            answers_per_s = sum(node.answers_per_s for node in self._nodes.values())
            self._rate = min(self._rate, LULL_RATE, max(LULL_RATE_MIN, LULL_SHARE * answers_per_s))
        elif signal == SURGE:
            self._rate = self._spec.rate
        elif signal in (ROLL_CALL, FAULTS_OVER):
            self._end_ns = min(self._end_ns, now)
            for client in self._clients:
                client.awaited = signal == ROLL_CALL

    def _failed(self, client: _Client, event: Event) -> None:
        self._blocked.add(event.key)
        client.failed.add(event.key)
        client.rested_ns = event.time + self._draws.randint(*BACKOFF_MS) * NS_PER_MS
        if event.type == "info" and event.key in self._contended:
            self._contended[self._contended.index(event.key)] = next(self._fresh)

    def _completed(self, client: _Client, event: Event, *, answered: bool) -> None:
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
        self._kept.pop(hold.key, None)
        if hold is client.latest:
            client.latest = None
        if final or hold.releases >= RELEASES_MAX or self._gives_up(client):
            client.holds.remove(hold)
        if event.type == "ok" and not client.is_rival:
            self._released.append(hold.key)
        if hold.is_superseded and client.node is not None:
            client.node.questions.append(hold.key)

    def _gives_up(self, client: _Client) -> bool:
        return not client.is_rival and self._draws.random() < self._spec.overrun

    def _acquired(self, client: _Client, event: Event) -> None:
        now = event.time
        grant = names(event)
        if grant is None or event.key is None:
            return
        client.awaited = client.awaited and not client.answering
        hold = _Hold(client, event.key, grant, now, release_ns=now + self._draws.randint(0, CONTENDED_NS))
        client.holds.append(hold)
        if (earlier := self._kept.pop(event.key, None)) is not None:
            earlier.is_superseded = True
            earlier.release_ns = now
            hold.release_ns = now + SUPERSEDING_NS
        if not client.is_rival and not self._ending:
            hold.release_ns = now + self._draws.randint(*self._spec.hold_ms) * NS_PER_MS
            self._renewed(hold, event, answered=True)
            self._written(hold, now)

    def _written(self, hold: _Hold, now: int) -> None:
        """Let a writer's new grant replace its previous one."""
        client = hold.client
        if client.latest is not None:
            client.latest.release_ns = now
        client.latest = hold
        if client.node is not None and client.node.to_keep:
            client.node.to_keep -= 1
            hold.spared = self._draws.randint(0, SPARED_MAX)
            self._keep(hold, now)
        elif len(client.holds) <= KEPT_MAX and self._draws.random() < KEPT_SHARE:
            self._keep(hold, now)

    def _keep(self, hold: _Hold, now: int) -> None:
        """Keep or abandon a writer's latest grant. Its oldest lock makes room."""
        client = hold.client
        client.latest = None
        if self._spec.overrun and not client.has_abandoned and self._draws.random() < self._spec.overrun:
            client.has_abandoned = True
            client.holds.remove(hold)
            return
        self._kept[hold.key] = hold
        kept = [own for own in client.holds if own.key in self._kept]
        for oldest in kept[:-KEPT_MAX]:
            oldest.release_ns = now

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
        for node in self._nodes.values():
            node.questions = self._draws.sample(list(self._kept), len(self._kept))

    def _is_done(self, now: int) -> bool:
        """Release the kept locks once the challenges are over, and return whether that has happened."""
        challenging = any(one.calling or (one.node and one.node.questions) for one in self._clients if one.is_rival)
        if challenging and now < self._end_ns + CHALLENGES_NS:
            return False
        for node in self._nodes.values():
            node.questions.clear()
        for client in self._clients:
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
