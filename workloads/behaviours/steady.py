"""The workload `steady`: load that keeps flowing through any faults, and that reads back what it wrote.

With a fixed set of keys, each call of unknown outcome may block one for a lease, until nearly all acquires are refused.
So here a key is dropped at its first error. The clients have two roles:

- *Writers* take a free key in each turn, and release it after their next grant. A failover is likeliest to lose the
  last grants before it, and a returning node the first ones after it. So the writers keep those on both sides of each
  silence of their node, for `hold` or until newer ones need the room. They renew and check them.
- *Rivals* contend for `keys` keys. If `hold` outlasts the lease, they also play `lease_scripts`.

A walk of faults orders a `read_back` in each epoch. Without a walk, a node is asked when its silence ends. The final
phase demands the suspect keys. A read-back also *takes over* the locks whose fixed leases have ended while their
holders' node is away. Those holders then check and renew again, since only now would a yes be wrong.
A walk can also make `ordered_calls` on keys of its own, which come before all others.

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
from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from checker.error_reasons import GAVE_UP, NOT_CONNECTED
from checker.history import Event
from checker.operations import LOST
from workloads.behaviours.key_ledger import KeyLedger
from workloads.behaviours.lease_scripts import CAST, GAP_NS, WAITER, LeaseScripts
from workloads.behaviours.node_activity import NodeActivity
from workloads.behaviours.ordered_calls import OrderedCalls
from workloads.behaviours.read_back import MUST_BE_FREE, MUST_BE_HELD, TAKE_OVER, ReadBack
from workloads.behaviours.steady_client import KEPT_MAX, RETRY_NS, Client, Hold, Request
from workloads.generators.client_state_machine import NS_PER_MS, OBSERVATIONS, names
from workloads.generators.generator import Answer, Context, Generator, Op, Wait
from workloads.script_thread_mapping import STEP
from workloads.spec import WorkloadSpec

KIND = "steady"
#: Signals: a fault begins or ends; no more faults follow, and every node serves; the time for recovery is over. The
#: last two end the workload.
FAULTS_CHANGE, ROLL_CALL, FAULTS_OVER = "faults.change", "faults.roll-call", "faults.over"
#: The signal that a call has been ordered.
ORDERED = "calls.ordered"

#: Without this rest after an error, the clients of a dead node would take the CPU from the others.
BACKOFF_MS = 100, 700
#: How late an idle client may notice that a renewal or a request is due.
IDLE_NS = 100 * NS_PER_MS
#: How many of a node's grants are kept on each side of a silence, and the share of the other grants that are.
KEPT_PER_SILENCE, KEPT_SHARE = 2, 0.005
#: The longest hold of a contended key.
CONTENDED_NS = 40 * NS_PER_MS
#: How long the last questions may take. Those of a blocking lock end only with the release.
CHALLENGES_NS = 2000 * NS_PER_MS
#: A lock that lasts as long as its client is blocked until a release gets through.
RELEASES_MAX = 3


@dataclass(slots=True, eq=False)
class _Node(NodeActivity):
    #: How many of its next grants are kept.
    to_keep: int = 1
    #: When a call first failed since its last answer.
    failed_ns: int | None = None


class Steady:
    def __init__(
        self, spec: WorkloadSpec, seed: int, time_limit_ns: int, is_extended: Callable[[], bool] = lambda: False
    ) -> None:
        self._spec = spec
        self._draws = random.Random(f"{seed}/steady")
        self._end_ns = time_limit_ns
        self._limit_ns = time_limit_ns
        self._is_extended = is_extended
        self._ending = False
        self._questions_end_ns = 0
        self._rate = spec.rate
        self._lease_ns = spec.lease_ms * NS_PER_MS
        self._renewal_interval_ns = self._lease_ns // 3
        # Runs with other seeds may have left locks on the same servers.
        tag = f"{self._draws.getrandbits(32):08x}"
        self._fresh = (f"{spec.prefix}s{tag}-{number}" for number in itertools.count(1))
        self._contended = [next(self._fresh) for _ in range(spec.keys)]
        self.ledger = KeyLedger(self._draws)
        self._read_back = ReadBack(self.ledger, self._draws)
        self.has_suspect = False
        outlasts = spec.hold_ms[1] > spec.lease_ms
        scripts = LeaseScripts(spec.lease_ms, self._draws, self._send_to_rival, renews="renew" in spec.asks)
        self._scripts = scripts if outlasts else None
        self._last_released: str | None = None
        self._nodes: defaultdict[str | None, _Node] = defaultdict(_Node)
        self._clients = [Client(thread, thread < max(1, spec.clients // 3)) for thread in range(spec.clients)]
        self.ordered = OrderedCalls(spec, self._clients, self._fresh)
        self._is_walked = self._trusts_leases = False
        self._after_silence: set[str] = set()
        self._away: Collection[str] = ()
        self._hushed: Collection[str] = ()
        #: When some client may next have a call to make, unless an event comes first.
        self._idle_ns = [0] * spec.clients

    # What a walk of faults asks for (`nemesis.walk.load`)

    def follow_walk(self, *, trusts_leases: bool, plays_scripts: bool = True) -> None:
        """Take orders. With `trusts_leases`, a key that is granted during another holder's lease is suspect too."""
        self._trusts_leases = trusts_leases
        self._is_walked = True
        if not plays_scripts:
            self._scripts = None
        if self._scripts is not None:
            for client in self._clients[: len(self._clients) * 2 // 3]:
                client.is_rival = True

    def set_rate(self, rate: float | None) -> None:
        self._rate = rate or self._spec.rate
        self._wake()

    def burst(self, rate: float) -> None:
        self.set_rate(max(rate, self._spec.rate))
        self._keep_next_grants()

    def hurry(self, nodes: Collection[str]) -> None:
        for name in nodes:
            self._nodes[name].await_grant()
        self._wake()

    def rush(self, node: str) -> None:
        for client in self._clients:
            client.is_rushed = client.node == node and client.call is None
        self._wake()

    def hush(self, nodes: Collection[str]) -> None:
        self._hushed = nodes
        self._wake()

    def recheck(self, nodes: Collection[str]) -> None:
        for client in self._clients:
            if client.node in nodes and client.holds:
                client.holds[-1].check_is_due = LOST in self._spec.asks
        self._wake()

    def avoid(self, nodes: Collection[str]) -> None:
        for client in self._clients:
            is_new = client.node in nodes and client.node not in self._away
            if is_new and client.latest is not None and self._draws.random() < 0.5:
                client.latest.release_ns = 0  # some releases must meet the fault too
                client.latest.is_tracked = True
        self._away = nodes
        self.ledger.note_away(nodes)
        self._read_back.drop_questions(self._nodes)

    def read_back(self, nodes: Sequence[str]) -> None:
        self._read_back.drop_questions(self._nodes)
        self._ask(nodes)
        self.take_over(nodes)
        self.ledger.next_epoch(nodes)

    def take_over(self, nodes: Sequence[str]) -> None:
        self._read_back.take_over([hold.key for hold in self._stranded()], nodes)
        self._wake()

    @property
    def is_reading(self) -> bool:
        return self._read_back.awaits_answers(self._clients)

    @property
    def has_taken_over(self) -> bool:
        return any(hold.is_takeover for client in self._clients for hold in client.holds)

    def waiter(self) -> int | None:
        latest_ns = max(client.called_ns for client in self._clients)
        waiting = (client for client in self._clients if client.request and client.request.step == WAITER)
        return next((client.thread for client in waiting if latest_ns - client.called_ns < GAP_NS), None)

    # Choosing calls

    def op(self, ctx: Context) -> Answer:
        now = ctx.time
        if now >= self._end_ns and not self._ending and not self._is_extended():
            self._wind_down(now)
        if self._ending and self._is_done(now):
            return None, self
        wake_ns = now + IDLE_NS
        for thread in ctx.free:
            if self._idle_ns[thread] <= now:
                client = self._clients[thread]
                step = self._next(client, now)
                if isinstance(step, Op):
                    client.call = step
                    client.calls += 1
                    return step, self
                due_ns = (at for hold in client.holds for at in (hold.release_ns, hold.renew_ns or 0) if at > now)
                self._idle_ns[thread] = min(step, now - now % IDLE_NS + IDLE_NS, *due_ns)
            wake_ns = min(wake_ns, self._idle_ns[thread])
        return Wait(wake_ns), self

    def _wake(self) -> None:
        self._idle_ns = [0] * len(self._clients)

    def _next(self, client: Client, now: int) -> Op | int:
        """Return the client's call if one is due, or else when (ns) to look again."""
        if client.calls == self._spec.operations:
            return now + IDLE_NS
        if (ordered := self.ordered.take(client)) is not None:
            return ordered
        if client.is_rushed:
            client.is_rushed = False
            return self._acquire(client, self._write(client))
        if now < client.rested_ns:
            return client.rested_ns
        node = None if client.node in (None, *self._away) or self._ending else self._nodes[client.node]
        writes = self._ending or client.node not in self._hushed
        if node is None or not node.saves_clients(now):
            upkeep = client.upkeep(now, self._spec.lease_ms, ending=self._ending, writes=writes)
            if upkeep is not None:
                return upkeep
        if not writes or (client.is_rival and client.holds):
            return now + IDLE_NS
        if (request := self._read_back.take(client, now, ending=self._ending)) is not None:
            return self._acquire(client, request)
        if client.awaited:
            client.rested_ns = now + IDLE_NS
            return self._acquire(client, Request(next(self._fresh)))
        if self._ending:
            return now + IDLE_NS
        if node is not None and node.needs_asker(now):
            node.note_asker(client.thread, now)
            return self._acquire(client, self._write(client))
        turns_per_s = self._rate / self._spec.clients / 2
        if now < (due_ns := client.turn_ns + round(client.intervals * 1e9 / turns_per_s)):
            return due_ns
        if self._sits_out(client, now):
            return now + IDLE_NS
        client.turn_ns = now
        client.intervals = self._draws.uniform(0, 2)
        return self._acquire(client, self._turn(client))

    def _write(self, client: Client) -> Request:
        """Return a request that any node which serves must grant."""
        return Request(next(self._fresh), on_grant=None if client.is_rival else partial(self._written, client))

    def _sits_out(self, client: Client, now: int) -> bool:
        if client.node in self._away and not client.is_rival:
            return True  # a hanging acquire would keep it from renewing
        return client.node is not None and self._nodes[client.node].is_crowded(now)

    def _turn(self, client: Client) -> Request:
        if not client.is_rival:
            return Request(self._writers_key(client), on_grant=partial(self._written, client))
        if client.is_failing or client.node is None or client.node in self._away:
            return Request(next(self._fresh))
        if self._draws.random() < 0.3 and not self._is_walked and (keys := self.ledger.held()):
            return Request(self._draws.choice(keys))
        if self._scripts is not None and len(self._idle_rivals()) > CAST:
            return self._scripts.start(next(self._fresh))
        wait_ms = self._draws.choice((0, self._spec.wait_ms))
        return Request(self._draws.choice(self._contended), wait_ms, on_grant=self._hold_briefly)

    def _writers_key(self, client: Client) -> str:
        """Return a fresh key, or half of the time a used one. Only fresh keys show an outage, and never block."""
        may_reuse = self._is_walked and not client.is_failing and 0 in self._read_back.limited_ms
        used = self.ledger.take_used() if may_reuse and self._draws.random() < 0.5 else None
        return used or next(self._fresh)

    def _acquire(self, client: Client, request: Request) -> Op:
        client.request = request
        terms: dict[str, Any] = {"lease_ms": self._spec.lease_ms, "wait_ms": request.wait_ms}
        if request.step == MUST_BE_FREE:
            terms[STEP] = request.step
        return Op(client.thread, "acquire", request.key, terms)

    def _idle_rivals(self) -> list[Client]:
        rivals = (client for client in self._clients if client.is_rival and client.node not in (None, *self._away))
        return [client for client in rivals if not (client.call or client.holds)]

    def _send_to_rival(self, request: Request) -> None:
        if rivals := self._idle_rivals():
            self._read_back.queues[self._draws.choice(rivals).node].append(request)
            self._wake()

    # Reading back

    def _ask(self, nodes: Sequence[str]) -> None:
        self._read_back.ask(nodes)
        self.recheck(list(map(str, self._nodes)))

    def _stranded(self) -> list[Hold]:
        """Return the locks whose lease has ended, and whose holders can ask only a node that is away."""
        if not (self._trusts_leases and self._scripts):
            return []
        now = max(client.called_ns for client in self._clients)
        holds = (hold for client in self._clients if client.node in self._away for hold in client.holds)
        return [hold for hold in holds if not hold.releases and hold.asked_ns + self._lease_ns < now]

    def _take_over(self, earlier: Hold, hold: Hold) -> None:
        """Keep a stranded lock's new grant for as long as its former holder needs to ask about it."""
        self._read_back.expired.discard(hold.key)
        hold.is_takeover = True
        hold.release_ns = earlier.release_ns = hold.granted_ns + self._lease_ns // 2
        earlier.is_tracked = False
        earlier.check_is_due = LOST in self._spec.asks
        earlier.renew_ns = hold.granted_ns + RETRY_NS if "renew" in self._spec.asks else None  # it may hang
        self._wake()

    def _refused(self, client: Client, request: Request, now: int) -> None:
        left_ms = request.wait_ms - (now + IDLE_NS - client.called_ns) // NS_PER_MS
        if left_ms > 0 and request.key not in self._contended:  # a script polls a lock that cannot wait
            self._read_back.queues[client.node].append(replace(request, at_ns=now + IDLE_NS, wait_ms=left_ms))
        self.has_suspect |= self._read_back.note_refusal(client.node, request, now)

    # Events

    def update(self, ctx: Context, event: Event) -> Generator:
        thread = ctx.thread_of(event)
        if thread is None:
            self._signalled((event.value or {}).get("name"), ctx.time)
            return self
        client = self._clients[thread]
        if client.call is None or (client.call.f, client.call.key) != (event.f, event.key):
            # The harness records a release, which was never called, for each lock of a client whose process has ended.
            self.ordered.forget(client, str(event.key))
            if (hold := client.hold_of(event.key)) is not None:
                self._drop(client, hold)
                self.ledger.note_unknown(hold.key)
        elif event.type == "invoke":
            client.node = client.node or str(event.node)
            client.called_ns = event.time
            self._nodes[client.node].note_call(thread, event.time)
        else:
            self._completed(client, self._nodes[client.node], event)
        return self

    def _signalled(self, signal: object, now: int) -> None:
        if signal == FAULTS_CHANGE:
            self._keep_next_grants()
        elif signal == ORDERED:
            self._wake()
        elif signal in (ROLL_CALL, FAULTS_OVER):
            self._end_ns = min(self._end_ns, now)
            for client in self._clients:
                client.awaited = signal == ROLL_CALL

    def _keep_next_grants(self) -> None:
        """Have each node keep a grant, since a fault may cause no silence."""
        for node in self._nodes.values():
            node.to_keep = max(1, node.to_keep)

    def _completed(self, client: Client, node: _Node, event: Event) -> None:
        node.calls_ns.pop(client.thread, None)
        request, client.request, client.call = client.request, None, None
        answered = event.type == "ok" or event.error in (*OBSERVATIONS, GAVE_UP)
        if self.ordered.complete(client, event):
            if answered:
                node.note_answer(event.time)
            return
        if not answered:
            self._failed(client, node, request, event)
        elif event.error != GAVE_UP:  # a waiter may give up without having reached its node
            client.is_failing = False
            node.failed_ns = None
            if node.note_answer(event.time) and not self._ending:
                self._resumed(str(client.node), event.time)
        if request is None:
            self._used(client, event, answered=answered)
        elif (grant := names(event)) is not None:
            self._granted(client, request, Hold(request.key, grant, client.called_ns, event.time, event.time))
        elif answered:
            self._refused(client, request, event.time)

    def _failed(self, client: Client, node: _Node, request: Request | None, event: Event) -> None:
        key = str(event.key)
        client.is_failing = True
        client.rested_ns = event.time + self._draws.randint(*BACKOFF_MS) * NS_PER_MS
        node.failed_ns = node.failed_ns or event.time
        is_write = request is not None and request.step is None and not client.is_rival
        was_in_flight = client.called_ns < node.failed_ns and event.error != NOT_CONNECTED
        if is_write and was_in_flight and event.type == "fail" and self._is_walked:  # only a walk reports crashes
            self.ledger.note_free(key, failed_at=client.node)
        elif event.f != LOST:
            self.ledger.note_unknown(key)
        if key in self._contended:
            self._contended[self._contended.index(key)] = next(self._fresh)

    def _resumed(self, name: str, now: int) -> None:
        """Keep the grants on both sides of a node's silence."""
        node = self._nodes[name]
        latest = [(client.latest, client) for client in self._clients if client.node == name and client.latest]
        for hold, client in sorted(latest, key=lambda pair: pair[0].granted_ns)[-KEPT_PER_SILENCE:]:
            self._keep(client, hold, now, rests=False)
        node.to_keep = KEPT_PER_SILENCE
        if not self._is_walked:
            if name in self._after_silence:  # one election silences all nodes, and begins one epoch
                self.ledger.next_epoch(self._after_silence)
                self._after_silence.clear()
            self._read_back.drop_questions([name])
            self._after_silence.add(name)
            self._ask([name])
        if (key := self._last_released) is not None:
            # Asked first: a token counter that has fallen back soon catches up with this key's token.
            self._read_back.queues[name].insert(0, Request(key))
            self._last_released = None
            self._wake()

    def _granted(self, client: Client, request: Request, hold: Hold) -> None:
        client.awaited = client.awaited and hold.asked_ns < self._end_ns
        self._nodes[client.node].note_grant(client.thread)
        stranded = self._stranded() if request.step in (TAKE_OVER, MUST_BE_HELD) else ()
        if overtaken := next((other for other in stranded if other.key == hold.key), None):
            self._take_over(overtaken, hold)
        elif self.ledger.is_held(hold.key):  # both release at once, so that a witness can examine the key
            for earlier in filter(None, (other.hold_of(hold.key) for other in self._clients)):
                is_leased = hold.granted_ns < min(earlier.release_ns, earlier.asked_ns + self._lease_ns)
                self.has_suspect |= is_leased and self._trusts_leases
                earlier.release_ns = hold.granted_ns
                earlier.is_tracked = False
        self.ledger.remove(hold.key)
        client.holds.append(hold)
        if request.on_grant is not None and not self._ending:
            request.on_grant(hold)

    def _used(self, client: Client, event: Event, *, answered: bool) -> None:
        """Take the end of a release, a renewal or a check."""
        if (hold := client.hold_of(event.key)) is None:
            return
        if event.f == "release":
            self._released(client, hold, event, answered=answered)
            return
        if event.f == LOST:
            hold.check_is_due = False
        elif self._scripts is not None:  # leases are short, so any renewal may have been the last
            hold.check_is_due = LOST in self._spec.asks
        if event.f == "renew":
            hold.renew_ns = event.time + (self._renewal_interval_ns if answered else RETRY_NS)
        if (event.f, event.type) == ("renew", "ok"):
            hold.asked_ns = client.called_ns
        is_lost = event.type == "ok" if event.f == LOST else answered and event.type != "ok"
        if is_lost:
            hold.release_ns = event.time
            hold.is_tracked = False

    def _released(self, client: Client, hold: Hold, event: Event, *, answered: bool) -> None:
        hold.releases += 1
        self.ledger.remove(hold.key)
        if hold is client.latest:
            client.latest = None
        gives_up = not (answered or client.is_rival) and self._draws.random() < self._spec.overrun
        if answered or gives_up or hold.releases >= RELEASES_MAX:
            self._drop(client, hold)
        if event.type == "ok" and hold.is_tracked:
            self.ledger.note_free(hold.key)
        elif event.type == "ok" and not client.is_rival:
            if self._last_released is not None:
                self.ledger.note_used(self._last_released)
            self._last_released = hold.key

    # Holding

    def _hold_briefly(self, hold: Hold) -> None:
        hold.release_ns += self._draws.randint(0, CONTENDED_NS)

    def _written(self, client: Client, hold: Hold) -> None:
        """Let a writer's new grant replace its previous one."""
        now = hold.granted_ns
        hold.release_ns = now + self._draws.randint(*self._spec.hold_ms) * NS_PER_MS
        hold.check_is_due = LOST in self._spec.asks
        if "renew" in self._spec.asks:
            is_probe = self._rate < self._spec.rate  # the walk waits for every kind of call to work
            hold.renew_ns = now if is_probe else now + self._renewal_interval_ns
        if client.latest is not None:
            client.latest.release_ns = now
        client.latest = hold
        node = self._nodes[client.node]
        if node.to_keep or (len(client.holds) <= KEPT_MAX and self._draws.random() < KEPT_SHARE):
            node.to_keep = max(0, node.to_keep - 1)
            self._keep(client, hold, now, rests=True)

    def _keep(self, client: Client, hold: Hold, now: int, *, rests: bool) -> None:
        """Keep or abandon a writer's latest grant. Its oldest lock makes room."""
        client.latest = None
        if self._spec.overrun and not client.has_abandoned and self._draws.random() < self._spec.overrun:
            client.has_abandoned = True
            self._drop(client, hold)
            return
        hold.is_tracked = True
        self.ledger.note_held(hold.key, rests=rests)
        for oldest in [own for own in client.holds if self.ledger.is_held(own.key)][:-KEPT_MAX]:
            oldest.release_ns = now

    def _drop(self, client: Client, hold: Hold) -> None:
        self.ledger.remove(hold.key)
        client.holds.remove(hold)
        if hold is client.latest:
            client.latest = None

    # The end

    def _wind_down(self, now: int) -> None:
        self._ending = True
        self._end_ns = now
        # They get twice as long if the time limit allows.
        self._questions_end_ns = min(now + CHALLENGES_NS, max(now, self._limit_ns)) + CHALLENGES_NS
        for key in self._contended:
            self.ledger.note_free(key)
        self.ledger.end_rests()
        for client in self._clients:
            for hold in client.holds if client.is_rival else ():
                hold.release_ns = now
        if self._nodes:
            self.read_back(list(map(str, self._nodes)))

    def _is_done(self, now: int) -> bool:
        """Release the kept locks once the questions are over, and return whether that has happened."""
        if now < self._questions_end_ns and (self.is_reading or self.has_taken_over):
            return False
        self._read_back.drop_questions(self._nodes)
        for client in self._clients:
            for hold in client.holds:
                hold.release_ns = now
        if now < self._limit_ns and any(map(self._is_in_roll_call, self._clients)):
            return False
        busy = any(client.holds or client.call for client in self._clients)
        return not busy or now >= self._questions_end_ns + CHALLENGES_NS

    def _is_in_roll_call(self, client: Client) -> bool:
        """Return whether to wait for the client's grant. A lock that cannot refuse may rightly wait for a lease."""
        request = client.request
        may_block = request is not None and request.key in self.ledger.unknown
        if request is not None and may_block and request.wait_ms not in self._read_back.limited_ms:
            return False
        return client.awaited and client.calls != self._spec.operations
