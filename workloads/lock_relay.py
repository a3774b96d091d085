"""The relay of `rules: true`: before the first fault, three clients pass one lock around to try each rule of a lock.

Random turns release a lock early and in good order. They would pass a lease that is too short, a renewal that is
ignored, and a release that frees another client's lock. In the relay, the next client keeps asking for the lock while
the one before it holds it, so the history shows when each hold ended. Holders of a fixed lease do this:

1. One releases it halfway. The end of that lease then falls into the next hold.
2. The next lets it expire, and releases it during the next hold.
3. The next renews it halfway, lets it expire, and renews it again during the next hold. This needs `renew`.

A lock that its client keeps alive is held beyond its timeout, and released. The next holder is paused until it has lost
the lock, and then makes its late calls. If a pause would not end its lock, it dies instead.

The last rival of either kind waits for the lock in one call.

The relay judges nothing; the scenario's checks do. No call waits for a rival's answer, so an acquire may block. In a
semaphore, each of the three is a team with a client for each permit.

Like `steady`, this generator changes in place, so no combinator may wrap it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from checker.chances.rules import LASTED_SHARE
from checker.history import Event
from checker.operations import LOST
from checker.promises import Promises
from cluster.quantities import NS_PER_MS
from workloads import step_results
from workloads.generators.client_state_machine import names
from workloads.generators.generator import Answer, CallFault, Context, Generator, Op, Wait
from workloads.spec import WorkloadSpec

TEAMS = 3
#: A rival asks this often in one lease, so a lease that is a tenth too short shows.
QUESTIONS = 20
#: An error or a slow answer can cost a rule its chance. The relay is then repeated, up to this many rounds in all.
ROUNDS_MAX = 3
#: The time that a round gets besides its holds and expiries.
PATIENCE_NS = 30_000 * NS_PER_MS

Condition = Callable[[], bool]
#: Yields the conditions for which it waits.
_Script = Iterator[Condition]


@dataclass(slots=True, eq=False)
class _Client:
    thread: int
    grant: dict[str, Any] | None = None
    #: Whether it keeps asking for the lock, how long each acquire waits, and when it may make the next.
    is_asking: bool = False
    wait_ms: int = 0
    rested_ns: int = 0
    #: The call about its grant that it has yet to complete.
    call: Op | None = None
    #: When its latest call began.
    called_ns: int = 0


_Team = Sequence[_Client]


@dataclass(frozen=True, slots=True)
class RelayPlan:
    """The workload whose first clients play the relay, their lock, and whether a holder loses it by a pause."""

    spec: WorkloadSpec
    promises: Promises
    pauses: bool

    @property
    def key(self) -> str:
        return f"{self.spec.prefix}relay"

    @property
    def term_ns(self) -> int:
        """By when a lock that is not kept alive should have ended."""
        timeout_ns = max(self.spec.lease_ms * NS_PER_MS, (self.promises.session_timeout_s or 0) * 1e9)
        return round(timeout_ns * (self.promises.expiry_factor or 1))

    @property
    def round_ns_max(self) -> int:
        return 4 * self.term_ns + PATIENCE_NS


class SupportsPauses(Protocol):
    """Stops and resumes clients' processes. Each method returns the condition that it has finished."""

    def pause(self, threads: Sequence[int]) -> Condition: ...

    def resume(self) -> Condition: ...


class LockRelay:
    """The generator of the relay. It gives up on a round that takes too long."""

    def __init__(self, plan: RelayPlan, processes: SupportsPauses) -> None:
        self._plan = plan
        self._processes = processes
        self._spec = plan.spec
        self._lease_ns = plan.spec.lease_ms * NS_PER_MS
        self._clients = [_Client(thread) for thread in range(TEAMS * plan.promises.permits)]
        self._now = self._deadline_ns = 0
        self._missed_chance = False
        #: When the latest refused acquire began. A lock that has never refused blocks instead.
        self._refused_ns: int | None = None
        self._script = self._rounds()
        self._awaited: Condition | None = lambda: True

    def op(self, ctx: Context) -> Answer:
        self._now = ctx.time
        while self._awaited is not None and self._awaited():
            self._awaited = next(self._script, None)
        # The final phase demands a lock that got stuck here.
        if self._awaited is None or self._now >= self._deadline_ns:
            return None, self
        wake_ns = self._now + self._lease_ns // QUESTIONS
        for client in self._clients:
            if client.thread not in ctx.free:
                continue
            if client.call is not None:
                return client.call, self
            if client.rested_ns > self._now:
                wake_ns = min(wake_ns, client.rested_ns)
            elif client.is_asking:
                value = {"lease_ms": self._spec.lease_ms, "wait_ms": client.wait_ms}
                return Op(client.thread, "acquire", self._plan.key, value), self
        return Wait(wake_ns), self

    def update(self, ctx: Context, event: Event) -> Generator:
        thread = ctx.thread_of(event)
        if thread is None:
            return self
        client = self._clients[thread]
        if event.type == "invoke":
            client.called_ns = event.time
        elif event.f == "acquire":
            client.grant = names(event)
            client.is_asking = event.type != "ok"
            client.rested_ns = client.called_ns + self._lease_ns // QUESTIONS
            if step_results.of(event) == step_results.REFUSED:
                self._refused_ns = client.called_ns
        else:
            client.call = None
            if event.f == "release":
                client.grant = None
        return self

    def _rounds(self) -> _Script:
        teams = [self._clients[first::TEAMS] for first in range(TEAMS)]
        play = self._fixed_lease if self._plan.promises.lease == "ends" else self._session
        for _ in range(ROUNDS_MAX):
            self._deadline_ns = self._now + self._plan.round_ns_max
            self._missed_chance = False
            yield from play(*teams)
            if not self._missed_chance:
                return

    def _fixed_lease(self, first: _Team, second: _Team, third: _Team) -> _Script:
        yield self._ask(first)
        yield from self._hand_over(first, second, self._lease_ns // 2)
        yield from self._begin_lease(second)
        yield from self._outlast(third)
        if "renew" not in self._spec.asks:
            yield from self._conclude(second, third, first)
            return
        # This release comes without a renewal before it, after which a library might not send it.
        yield self._send(second, "release")
        self._ask(first)
        yield self._sleep(self._lease_ns // 2)
        yield self._send(third, "renew")
        yield from self._outlast(first)
        yield from self._conclude(third, first, second)

    def _session(self, first: _Team, second: _Team, third: _Team) -> _Script:
        yield self._ask(first)
        yield from self._hand_over(first, second, self._plan.term_ns + self._lease_ns // 2)
        if self._plan.pauses:
            yield self._processes.pause([client.thread for client in second])
            yield self._ask(third)
            yield self._processes.resume()
        else:
            yield self._send(second, "release", None if self._plan.promises.lease == "never" else CallFault.DIES)
            yield self._ask(third)
        yield from self._conclude(second, third, first)

    def _conclude(self, former: _Team, holders: _Team, rivals: _Team) -> _Script:
        """Make the former holders' late calls. Then pass the lock to the rivals, and from them to a waiter."""
        for f in (LOST, "renew"):
            if f in self._spec.asks:
                yield self._send(former, f)
        yield self._send(former, "release")
        yield from self._hand_over(holders, rivals, self._lease_ns // 4)
        yield from self._hand_over(rivals, holders, self._lease_ns // 2, wait_ms=self._spec.lease_ms)
        yield self._send(holders, "release")

    def _hand_over(self, holders: _Team, rivals: _Team, hold_ns: int, wait_ms: int = 0) -> _Script:
        """Hold the lock against the rivals, and release it to them."""
        is_granted = self._ask(rivals, wait_ms)
        yield self._sleep(hold_ns)
        yield self._send(holders, "release")
        yield is_granted

    def _outlast(self, rivals: _Team) -> _Script:
        """Let the rivals ask until the lease that has just begun has expired."""
        late_ns = self._now + self._lease_ns * LASTED_SHARE
        yield self._ask(rivals)
        if self._refused_ns is not None and self._refused_ns < late_ns:
            self._missed_chance = True
        yield from self._begin_lease(rivals)

    def _begin_lease(self, holders: _Team) -> _Script:
        """Take a blocking lock once more, because a history cannot show when in its wait a waiter's lease began."""
        if self._refused_ns is None:
            yield self._send(holders, "release")
            yield self._ask(holders)

    def _ask(self, team: _Team, wait_ms: int = 0) -> Condition:
        """Make the clients ask for the lock. Return the condition that all were granted it."""
        for client in team:
            client.is_asking = client.grant is None
            client.wait_ms = wait_ms
        return lambda: not any(client.is_asking for client in team)

    def _send(self, team: _Team, f: str, fate: CallFault | None = None) -> Condition:
        """Make each client call `f` about its grant, if it has one. Return the condition that all calls have ended."""
        lease = {"lease_ms": self._spec.lease_ms} if f == "renew" else {}
        for client in team:
            if client.grant is not None:
                client.call = Op(client.thread, f, self._plan.key, client.grant | lease, fate=fate)
        return lambda: not any(client.call for client in team)

    def _sleep(self, duration_ns: int) -> Condition:
        end_ns = self._now + duration_ns
        return lambda: self._now >= end_ns
