"""Builds the script of a cluster case, as rounds of one fault each.

A round has five stages. Each waits for the one before it, so the round adapts to the speed of the service.

1. Every caller acquires and releases its key, retrying until the cluster serves it.
2. The locks are brought into their states.
3. The fault starts. It lasts until another node leads, if the service reports that, until a client of another node
   has then been served and a lease has passed, and until the steps that a state marks as `awaited` have finished.
4. The fault is healed. A damaged follower does no harm, so with `target_answers` the target is then made to lead: it
   takes a write that only its partners share, and those are cut off. Its clients ask for the held locks.
5. The states ask for one holder too many, and release their grants. The run's final phase follows the last round.

Every limit and every long lease comes from the script's `Timing`.

A *seat* is a client's number modulo the number of seats, and determines its node. Each caller has its own *lane*, so
that a blocked call holds up no other: a thread with its own adapter object or, without threads, a process.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from copy import copy as shallow_copy
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from checker.bounds import CALL_S
from checker.claims import progress
from cluster import systems
from cluster.systems.base import client_nodes
from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.cases.case_scenario import shared_step, to_ns
from fencepost.campaigns.locktest.cases.requirements import Requirement
from fencepost.campaigns.locktest.clusters.faults import CLIENTS_SPLIT, Aim, ClusterFault, isolation, prompt
from fencepost.campaigns.locktest.clusters.pace import Timing
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.scenario import Scenario, fault_plan
from nemesis.faults.clients import client_name
from nemesis.kinds import CLIENT_KILL
from nemesis.spec import FOR_NS_MIN, FaultSpec
from nemesis.step_signals import HEALED, REPLACED, STARTED
from workloads.spec import ANSWER, Step

#: Each turn is two writes. That is enough for a service that is configured to take a snapshot every 100.
SNAPSHOT_TURNS = 60
#: Many services decide on a timer whether to take a snapshot, and a restarted node is not contacted at once.
SNAPSHOT_S = 1.2
#: The keys that share the turns for a snapshot. One alone would need half a minute if the service commits on a timer.
WRITERS = 5
#: The keys that warm up at once. A caller's first call opens its connections, and dozens of those starve the servers.
CONNECTING_KEYS = 4
#: The writes stop after this long if a node is cut off meanwhile, which may make each wait for a timeout.
LAG_S = 8
#: A lease is over this long after its nominal end, on all but the slowest servers.
MARGIN_S = 0.7
ROLES = 3
#: Most elections are over in this time.
OVERDUE_S = 4
#: The id of the step in which a client of the target asks for a held lock, while the majority depends on the target.
ASK_TARGET = "at-target"
_REJOINED = "rejoined"


class Lane(NamedTuple):
    client: int
    thread: int = 0


@dataclass(frozen=True, slots=True)
class Placement:
    """A lock state on one key. The holder is on the target's side if `inside` is set, and otherwise the rival is."""

    state: LockState
    inside: bool


@dataclass(frozen=True, slots=True)
class LockState:
    """A state in which a fault can find a lock. `script` adds the steps of one key."""

    name: str
    title: str
    script: Callable[[Key], None]
    applies: Callable[[LockUnderTest], bool] = lambda _: True
    #: Whether it treats all its clients alike, so that one key covers both sides.
    symmetric: bool = False
    #: Returns the lease in seconds; 0 means the test's short one. Some locks have only one lease per key.
    lease_s: Callable[[ClusterScript], float] = lambda _: 0
    #: Whether its holder keeps the lock until stage 5.
    outlasts: bool = False


class ClusterScript:
    """The steps and faults of a scenario with one or more rounds.

    `base` has the cluster's fields. The cluster is `fresh` unless it is known to have served an earlier case.
    """

    def __init__(
        self, subject: LockUnderTest, base: Scenario, timing: Timing | None = None, *, fresh: bool = True
    ) -> None:
        self.fresh = fresh
        self.subject = subject
        self.base = base
        self.timing = timing or Timing()
        #: Whether the service reports a leader, and no other roles.
        self.probed = fault_plan.has_leader(base) and not fault_plan.roles(base)
        self.steps: list[Step] = []
        self.faults: list[FaultSpec] = []
        self.rounds: list[Round] = []
        #: What each key is for; None for a round's spare key.
        self.keys: dict[str, Placement | None] = {}
        nodes = client_nodes(systems.create(base.system), base.node_names())
        #: The node of each seat.
        self.seats = [*nodes] * math.ceil(ROLES / len(nodes))
        self.expiry_s = subject.expiry_s(subject.lease_s)
        self._faults_s: list[float] = []

    @property
    def recovery_s(self) -> float:
        return self.timing.recovery_s

    @property
    def majority_s(self) -> float:
        """How long a client keeps asking a connected majority: until its silence would violate `progress`."""
        return max(self.recovery_s, self.timing.progress_s) + 2 * OVERDUE_S

    @property
    def fault_s(self) -> float:
        """The most that a round's fault lasts. `timing` may change between rounds."""
        return self.timing.patience_s + self.expiry_s + 2

    def add_round(self, fault: ClusterFault, aim: Aim, placements: Sequence[Placement], delay_s: float = 0) -> Round:
        """Add a round after the previous one. Its fault starts `delay_s` seconds after the locks are set up."""
        added = kind_of(fault)(self, fault, aim, self.rounds[-1].ends() if self.rounds else ())
        added.write(placements, delay_s)
        self.rounds.append(added)
        self._faults_s.append(self.fault_s)
        return added

    def placement(self, key: str | None) -> Placement | None:
        """Return what a key of the script's history, whose name has a prefix, was for."""
        return self.keys.get((key or "").rpartition("-")[2])

    def new_key(self, placement: Placement | None) -> str:
        self.keys[name := f"k{len(self.keys) + 1}"] = placement
        return name

    @property
    def clients(self) -> int:
        return 1 + max(step.client for step in self.steps)

    def scenario(self, name: str) -> Scenario:
        workload = replace(
            self.base.workload,
            clients=self.clients,
            keys=len(self.keys),
            lease_ms=self.subject.spec.lease_ms,
            timeout_ms=round((max(self._faults_s) + self.recovery_s + CALL_S) * 1000),
            steps=tuple(self.steps),
            wire=False,
        )
        recoveries = sum(8 if one.fault.target_answers or one.fault.outage else 3 for one in self.rounds)
        base = self.base
        progress_s = self.timing.progress_s
        if progress_s:
            base = replace(base, checks=(*base.checks, progress.CLAIM), progress_ns=to_ns(progress_s))
        return replace(
            base,
            name=name,
            workload=workload,
            nemesis=tuple(self.faults),
            time_limit_ns=to_ns(sum(self._faults_s) + recoveries * self.recovery_s),
            recovery_ns=max(self.base.recovery_ns, to_ns(self.recovery_s)),
        )


class Round:
    """One fault and the steps around it."""

    #: Whether the fault goes on for a lease once the other nodes serve.
    outlasts_lease = True
    #: Whether its specs follow one another, so that the fault is in effect with the first rather than the last.
    sequential = False
    #: Whether it shows how long the other nodes usually take to replace its target.
    measures_failover = True

    def __init__(self, script: ClusterScript, fault: ClusterFault, aim: Aim, previous: tuple[str, ...]) -> None:
        self.script = script
        self.fault = fault
        self.aim = aim
        self.suffix = f"-{len(script.rounds) + 1}" if script.rounds else ""
        self.keys: list[Key] = []
        self._previous = previous
        self._first_step = len(script.steps)
        self._lanes: Counter[int] = Counter()
        seats = script.seats
        self.seat = seats.index(aim.node) if aim.node in seats else 0
        self._lost = {seat for seat, node in enumerate(seats) if node == aim.node and fault.deposes}
        self._lost |= {self.seat} if fault.row == CLIENTS_SPLIT and fault.deposes else set()
        #: The signals that the fault waits for before it starts, and before it ends.
        self.prepared: list[str] = []
        self.awaited: list[str] = []
        #: The steps that wait for a cluster which must serve.
        self.must_serve: list[Requirement] = []
        #: Signals: stage 2 may begin; the fault is in effect; it is to be healed; stage 5 may begin.
        self.warm: tuple[str, ...] = ()
        self.struck: tuple[str, ...] = ()
        self.over = f"over{self.suffix}{STARTED}"
        #: The signals that each end the fault: the second if an awaited step takes as long as another failover.
        self._endings = self.over, f"overdue{self.suffix}{STARTED}"
        self.healed: tuple[str, ...] = ()
        #: The first step of stage 4, if the target must answer. Later faults do not belong to the failover.
        self.ending = self._id(_REJOINED)
        #: The step in which the target's client is served after the fault. A release that still fails then is given up.
        self.recovered = f"recovered{self.suffix}"
        #: The step in which a client of another node is first served after the fault has started.
        self.served = f"served{self.suffix}"
        #: Whether the fault waits for another node to lead. If not, it doubts the replies of its first seconds.
        self.awaits_leader = fault.deposes and script.probed and not aim.follows
        self.doubt_s = script.timing.doubt_s if fault.deposes and not script.probed else 0
        #: Signals: `doubt_s` after them, a reply comes from the other nodes.
        self.replaced: tuple[str, ...] = ()
        #: The step in which that client is served then, unless `served` shows it already.
        self.served_again = f"served-again{self.suffix}"
        #: The same client's next step, a lease later.
        self.settled = f"lease-passed{self.suffix}"
        self.fault_ids = [f"fault{'-b' * place}{self.suffix}" for place in range(len(fault.specs(self._aimed(ROLES))))]

    @classmethod
    def placements(cls, usual: list[Placement], subject: LockUnderTest) -> list[Placement]:
        """Return the keys of a case, given the `usual` ones."""
        return usual

    @classmethod
    def timing(cls, usual: Timing, nodes: int) -> Timing:
        """Return the durations of a case on this many nodes, given the `usual` ones."""
        return usual

    def requirements(self) -> Iterator[Requirement]:
        """Yield the requirements for the steps that only some rounds have."""
        if not self.fault.target_answers:
            return
        yield from self._depended_on_target()
        for key in () if self.script.subject.blocks else self._held():
            yield key.excludes(ASK_TARGET, f"in the end, a competing client of {self.aim.node}")

    def _depended_on_target(self) -> Iterator[Requirement]:
        yield requirements.granted(self._id("ahead"), f"while {self.aim.node} was needed for a majority, its client")
        yield requirements.granted(self._id("leads"), f"while only {self.aim.node} had the latest write, its client")

    def _held(self) -> list[Key]:
        return [key for key in self.keys if key.placement is not None and key.placement.state.outlasts]

    def lane(self, offset: int, *, process: bool = False) -> Lane:
        """Return a new lane `offset` seats after the target's. With `process`, it is a process of its own."""
        seats = len(self.script.seats)
        threads = "thread" in self.script.subject.adapter.usages()
        if threads and process:
            return Lane(seats)
        self._lanes[seat := (self.seat + offset) % seats] += 1
        return Lane(seat, self._lanes[seat] - 1) if threads else Lane(seat + seats * (self._lanes[seat] - 1))

    def lane_after_failover(self, usual: Lane) -> Lane:
        """Return the lane of a caller that the other nodes can serve, which is the `usual` one if that will do.

        A call that has no timeout may hang on a connection to the old leader, so a new thread asks the new leader.
        """
        if self.can_be_served(usual) and not (self.awaits_leader and "thread" in self.script.subject.adapter.usages()):
            return usual
        return self.lane(usual.client - self.seat if self.can_be_served(usual) else 1)

    def can_be_served(self, lane: Lane) -> bool:
        return lane.client % len(self.script.seats) not in self._lost

    def ends(self) -> tuple[str, ...]:
        """Return the signals that together mean that the round is over."""
        last = {(step.client, step.thread): step.id for step in self.script.steps[self._first_step :]}
        return (*self.healed, *(id for id in last.values() if id is not None))

    def write(self, placements: Sequence[Placement], delay_s: float) -> None:
        fault = self.fault
        self.keys = [Key(self, one, placements[:place].count(one)) for place, one in enumerate(placements, 1)]
        spare = Key(self, None, 1)
        self.warm = self._warm_up([*self.keys, spare])
        early = self._add_early_faults()
        if fault.restarts:
            self._write_for_snapshot(spare, lagging=bool(early))
        begin = f"begin{self.suffix}"
        # A leader that has lost its majority may step down sooner than a partition can be verified.
        opening = self.fault_ids[:1] if self.sequential else self.fault_ids[-1:]
        self.struck = tuple(id + STARTED for id in opening) or (begin,)
        self.replaced = (self.fault_ids[-1] + REPLACED,) if self.awaits_leader else self.struck
        self.healed = (self.over, *(id + HEALED for id in (*early, *self.fault_ids)))
        healed = self.healed
        if fault.aftermath_s:
            self.healed += (self._id("aftermath"),)
        if fault.target_answers:
            self.healed += (self._id("isolation") + HEALED,)
        for key in self.keys:
            assert key.placement is not None
            key.placement.state.script(key)
            key.release_fillers()
        prepared = tuple(self.prepared) or self.warm
        if not self.fault_ids:
            spare.turns("begin", spare.rival, prepared)
        self._recover(spare, self._outlast(spare), healed)
        self._strike(prepared, delay_s)

    def _warm_up(self, keys: Sequence[Key]) -> tuple[str, ...]:
        """Add stage 1, and return the last step of each key."""
        ends: list[str] = []
        for place, key in enumerate(keys):
            after = self._previous if place < CONNECTING_KEYS else (ends[place - CONNECTING_KEYS],)
            ends.append(key.warm_up(after))
        return tuple(ends)

    def _add_early_faults(self) -> list[str]:
        """Add the faults that are in effect while the locks are set up, and return their ids."""
        script = self.script
        fault = self.fault
        early = []
        for name, specs, until in (
            ("lag", fault.before, tuple(self.fault_ids[-1:])),
            ("cut", fault.throughout, self._endings),
        ):
            for spec in specs(self.aim):
                lasts_ns = to_ns(script.recovery_s + script.fault_s)
                early.append(id := name + self.suffix)
                script.faults.append(replace(spec, id=id, after=self.warm, until=until, for_ns=lasts_ns, at_ns=0))
                self.warm = (id,)
        return early

    def _write_for_snapshot(self, spare: Key, *, lagging: bool) -> None:
        """Add enough writes for the nodes to take a snapshot before they restart."""
        script = self.script
        timer = Key(self, None, 1) if lagging else None
        until = () if timer is None else (timer.turns("timer", timer.rival, self.warm, at_s=LAG_S) + STARTED,)
        writers = [spare, *(key for key in self.keys if key.placement and key.placement.inside)][:WRITERS]
        turns = math.ceil(SNAPSHOT_TURNS / len(writers))
        self.warm = tuple(
            key.turns("writes", key.rival, self.warm, turns, retry_s=script.recovery_s, until=until) for key in writers
        )

    def _recover(self, spare: Key, last: str, healed: tuple[str, ...]) -> None:
        """Add the spare key's steps from the `last` one of the fault until the cluster serves again."""
        script = self.script
        fault = self.fault
        inside = self.lane(0)
        overdue_s = script.timing.failover_s + script.expiry_s
        spare.turns("overdue", inside, (self.settled,), at_s=overdue_s, until=(self.over,))
        if fault.aftermath_s:
            last = self._aftermath(spare, inside, spare.served_by("resumed", inside, (*healed, last)))
        if fault.target_answers:
            last = self._depend_on_target(spare, inside, (*healed, last))
            healed = self.healed
            inside = self._lane_at(self.aim.sides().dropped[0])
        spare.served_by("recovered", inside, (*healed, last))

    def _aftermath(self, spare: Key, lane: Lane, resumed: str) -> str:
        """Add the step `aftermath`, after which the locks are questioned. The target has served `lane` again."""
        # A balancer may leave the connections of earlier callers where they are.
        lane, retry_s = (self.lane(0), self.script.recovery_s) if self.fault.restarts else (lane, 0)
        return spare.turns("aftermath", lane, (resumed,), at_s=self.fault.aftermath_s, retry_s=retry_s)

    def _depend_on_target(self, spare: Key, lane: Lane, after: tuple[str, ...]) -> str:
        """Add the steps in which only the target has the latest write, and return the last. `lane` is on the target."""
        sides = self.aim.sides()
        rejoined = spare.served_by(_REJOINED, lane, after)
        behind = self._cut("behind", sides.rest, (rejoined,), until=self._id("isolation"))
        ahead = self._need_majority("ahead", spare, lane, sides.partners, behind)
        self._cut("isolation", sides.dropped, (ahead,), until=self._id("answered") + STARTED)
        return self._ask_target(spare, lane, behind + HEALED)

    def _ask_target(self, spare: Key, lane: Lane, after: str) -> str:
        """Add the steps of the target's client while the dropped nodes are cut off, and return the last."""
        last = self._need_majority("leads", spare, lane, self.aim.kept(), after)
        for key in () if self.script.subject.blocks else self._held():
            last = key.ask(ASK_TARGET, lane, (last,))
        return spare.turns("answered", lane, (last,))

    def _need_majority(self, name: str, spare: Key, lane: Lane, others: Sequence[str], after: str) -> str:
        """Add a turn on `lane`. If it takes long, clients of the majority's `others` ask too, as `progress` needs."""
        retry_s = self.script.majority_s
        turn = spare.served_by(name, lane, (after,), retry_s)
        for number, other in enumerate(map(self._lane_at, others), 1):
            spare.turns(f"{name}-too{number}", other, (after,), at_s=OVERDUE_S, retry_s=retry_s, until=(turn,))
        return turn

    def _id(self, name: str) -> str:
        return name + self.suffix

    def _lane_at(self, node: str) -> Lane:
        return self.lane(self.script.seats.index(node) - self.seat)

    def _cut(self, name: str, nodes: Sequence[str], after: tuple[str, ...], until: str) -> str:
        return self._add(name, prompt(isolation(self.aim, nodes)), after, until=until)

    def _add(self, name: str, spec: FaultSpec, after: tuple[str, ...], at_s: float = 0, until: str = "") -> str:
        """Add a fault, and return its id. Without `until`, it is as short as a fault can be."""
        id = self._id(name)
        limit_s = max(2 * self.script.recovery_s, self.script.timing.progress_s + 3 * OVERDUE_S)
        ends, for_ns = ((until,), round(limit_s) * 10**9) if until else ((), FOR_NS_MIN)
        self.script.faults.append(replace(spec, id=id, after=after, at_ns=to_ns(at_s), until=ends, for_ns=for_ns))
        return id

    def _outlast(self, spare: Key) -> str:
        """Add the steps that decide how long the fault lasts, and return the one whose start ends it."""
        script = self.script
        lane = spare.rival
        patience_s = script.recovery_s if self.fault.for_s else script.timing.patience_s
        served = spare.served_by("served", lane, self.struck, patience_s)
        if self.awaits_leader:
            lane = self.lane_after_failover(lane)
            served = spare.served_by("served-again", lane, self.replaced, patience_s)
        elif self.doubt_s:
            spare.turns("served-again", lane, self.replaced, at_s=self.doubt_s, retry_s=patience_s - self.doubt_s)
        lease_s = script.expiry_s + MARGIN_S if self.outlasts_lease else 0
        waited = spare.turns("lease-passed", lane, (served,), at_s=lease_s)
        if self.fault.min_s:
            waited = spare.turns("long", lane, self.struck, at_s=self.fault.min_s)
        return spare.turns("over", lane, (waited, *self.awaited))

    def _strike(self, after: tuple[str, ...], delay_s: float) -> None:
        script = self.script
        for id, spec in zip(self.fault_ids, self.fault.specs(self._aimed(script.clients)), strict=True):
            lasts_ns = to_ns(self.fault.for_s or script.fault_s)
            script.faults.append(
                replace(spec, id=id, after=after, at_ns=to_ns(delay_s), until=self._endings, for_ns=lasts_ns)
            )
            after = (id,)
            delay_s = 0

    def _aimed(self, clients: int) -> Aim:
        numbers = range(clients)
        seats = self.script.seats
        return self.aim._replace(
            clients=tuple((client_name(number), seats[number % len(seats)]) for number in numbers),
            inside=tuple(client_name(number) for number in numbers if number % len(seats) == self.seat),
        )


def kind_of(fault: ClusterFault) -> type[Round]:
    kind = fault.round or Round
    assert issubclass(kind, Round)
    return kind


class Key:
    """One key of a round, with its three callers. Most methods add a step or a fault, and return its id."""

    def __init__(self, round: Round, placement: Placement | None, copy: int) -> None:
        self.round = round
        self.placement = placement
        self.subject = round.script.subject
        self.recovery_s = round.script.recovery_s
        self._past_fault_s = round.script.fault_s + self.recovery_s
        self.name = round.script.new_key(placement)
        #: A delay that differs between keys, so that their pollers meet an expiry at different moments.
        self.phase_s = len(round.script.keys) * 0.618 % 1
        self._grants: dict[str, Lane] = {}
        self._fillers: list[str] = []
        self._last = ""
        #: Whether the steps that are added now ask for the test's lease, whatever the state needs.
        self._has_short_lease = False
        if placement is None:
            self._prefix = ""
            self.holder = self.rival = self.witness = round.lane(1)
            return
        self._prefix = f"{placement.state.name}{'' if placement.inside else '-outside'}{copy if copy > 1 else ''}-"
        self.holder, self.rival, self.witness = map(round.lane, (0, 1, 2) if placement.inside else (1, 0, 2))

    def with_same_callers(self) -> Key:
        """Return a further key in the same state, which needs no lanes of its own."""
        other = shallow_copy(self)
        other.name = self.round.script.new_key(self.placement)
        other._prefix = f"{self._prefix}{other.name}-"
        return other

    def id(self, name: str) -> str:
        return f"{self._prefix}{name}{self.round.suffix}"

    def excludes(self, ask: str, who: str) -> Requirement:
        """Require that the step `ask` found the lock held. A fault may rightly end one that must be kept alive."""
        if self.subject.blocks:
            return requirements.blocked(self.id("rival"), "the competing client")
        if self.subject.kept_alive:
            return requirements.answered(self.id(ask), who)
        return requirements.refused(self.id(ask), who, outlasted=True)

    def warm_up(self, after: tuple[str, ...]) -> str:
        """Add a turn for each caller, and take all but one permit of a semaphore."""
        # A call that times out may leave a grant behind, and the round then waits for its lease.
        self._has_short_lease = self.round.script.timing.mixes_leases
        for number, lane in enumerate(dict.fromkeys((self.holder, self.rival, self.witness)), 1):
            after = (self.served_by(f"warm-up{number}", lane, after),)
        self._has_short_lease = False
        for number in range(1, self.subject.promises.permits if self.placement else 1):
            after = (self.acquire(f"permit{number}", self.round.lane(2), after, retry_s=self._grant_within_s),)
            self._fillers += after
        return after[0]

    def release_fillers(self) -> None:
        for filler in self._fillers:
            self.release(filler, (*self.round.healed, self._last))

    def _add(
        self, name: str, lane: Lane, do: str, after: Sequence[str], at_s: float = 0, retry_s: float = 0, **fields: Any
    ) -> str:
        self._last = id = self.id(name)
        fields |= {"thread": lane.thread or None, "instance": lane.thread * (do == "acquire")}
        fields |= {"after": tuple(after), "retry_ns": to_ns(retry_s)}
        self.round.script.steps.append(shared_step(to_ns(at_s), lane.client, do, self.name, id=id, **fields))
        return id

    @property
    def _asked_lease_s(self) -> float:
        lease_s: float = 0 if self.placement is None else math.ceil(self.placement.state.lease_s(self.round.script))
        # A lock that is kept alive outlasts any lease, and some libraries have only one lease for all their locks.
        return self.subject.lease_s if self.subject.kept_alive or self._has_short_lease or not lease_s else lease_s

    @property
    def _grant_within_s(self) -> float:
        """How long to ask for the key while it should be free. A call that timed out may have taken it for a lease."""
        return max(self.recovery_s, self._asked_lease_s + CALL_S)

    def _terms(self, wait_s: float = 0) -> tuple[tuple[str, int], ...]:
        return ("lease_ms", round(self._asked_lease_s * 1000)), ("wait_ms", round(wait_s * 1000))

    def acquire(self, name: str, lane: Lane, after: Sequence[str], *, wait_s: float = 0, **options: Any) -> str:
        """Add an acquire whose grant is kept. `options` are those of `_add`."""
        self._grants[id := self.id(name)] = lane
        return self._add(name, lane, "acquire", after, value=self._terms(wait_s), grant=id, **options)

    def wait(self, name: str, lane: Lane, after: Sequence[str], wait_s: float) -> str:
        """Add an acquire that waits, with a short lease if possible: the run must outlast a grant that it loses."""
        self._has_short_lease = self.round.script.timing.mixes_leases
        waiter = self.acquire(name, lane, after, wait_s=wait_s)
        self._has_short_lease = False
        return waiter

    def set_up_by_renewal(self) -> str:
        """Add an acquire with the test's short lease, which a renewal extends to that of the state."""
        self._has_short_lease = True
        own = self.set_up()
        self._has_short_lease = False
        self.round.prepared.append(self.use("extend", "renew", own, ()))
        return own

    def turns(
        self, name: str, lane: Lane, after: Sequence[str], count: int = 1, *, hold_s: float = 0, **options: Any
    ) -> str:
        """Add `count` acquires whose grants are released."""
        return self._add(
            name, lane, "acquire", after, value=self._terms(), turns=count, hold_ns=to_ns(hold_s), **options
        )

    def served_by(self, name: str, lane: Lane, after: Sequence[str], within_s: float = 0) -> str:
        """Add a step that waits for a grant from the lane's node. It must get one, unless `within_s` is its limit."""
        step = self.turns(name, lane, after, retry_s=within_s or self._grant_within_s)
        if not within_s:
            seats = self.round.script.seats
            who = f"in the step {step}, a client of {seats[lane.client % len(seats)]}"
            self.round.must_serve.append(requirements.granted_if_asked(step, who))
        return step

    def set_up(self, after: Sequence[str] = ()) -> str:
        """Add the step in which the holder acquires the lock before the fault."""
        id = self.acquire("own", self.holder, after or self.round.warm, retry_s=self._grant_within_s)
        self.round.prepared.append(id)
        return id

    def compete(self, name: str, lane: Lane, *, at_s: float = 0) -> str:
        """Add a step that tries to acquire the lock for as long as the fault lasts, and keeps it."""
        round = self.round
        return self.acquire(name, lane, round.struck, at_s=at_s, retry_s=round.script.fault_s, until=(round.over,))

    def ask(self, name: str, lane: Lane, after: Sequence[str], at_s: float = 0) -> str:
        """Add a step that tries to acquire the lock until it gets an answer, and releases it if it was granted."""
        return self.turns(name, lane, after, at_s=at_s, retry_s=self.round.script.majority_s, until=(ANSWER,))

    def ask_in_fault(self, name: str, lane: Lane) -> str:
        """Add such a step that starts once only the other nodes can answer, and gives up when the fault ends."""
        round = self.round
        until = (ANSWER, self.round.over)
        return self.turns(name, lane, round.replaced, at_s=round.doubt_s, retry_s=round.script.fault_s, until=until)

    def await_in_fault(self, step: str, lane: Lane) -> None:
        """Keep the fault in effect until the step has finished, unless the fault takes its client's node away."""
        if self.round.can_be_served(lane):
            self.round.awaited.append(step)

    def use(self, name: str, do: str, grant: str, after: Sequence[str], **options: Any) -> str:
        """Add a call on a grant by its holder."""
        lease = self._terms()[:1] if do == "renew" else ()
        return self._add(name, self._grants[grant], do, after, grant=grant, value=lease, **options)

    def keep(self, do: str, grant: str, until: str = "", suffix: str = "") -> str:
        """Add a step that renews or checks a grant until the lock is lost, or a signal: by default, the fault's end."""
        return self.use(do + suffix, do, grant, (), retry_s=self._past_fault_s, until=(until or self.round.over,))

    def question(self, grant: str, after: Sequence[str], suffix: str = "") -> None:
        """Add steps in which the holder checks its grant with `held` and `renew`, if the adapter has them."""
        for do, call in (("lost", "held"), ("renew", "renew")):
            if self.subject.can(call):
                self.use(do + suffix, do, grant, after)

    def release(self, grant: str, after: Sequence[str], *, at_s: float = 0) -> str:
        name = f"release-{grant.removeprefix(self._prefix).removesuffix(self.round.suffix)}"
        until = (self.round.recovered,)
        return self.use(name, "release", grant, after, at_s=at_s, retry_s=self._past_fault_s, until=until)

    def kill(self, lane: Lane) -> str:
        """Kill a caller's process once the round's fault is in effect."""
        spec = FaultSpec(CLIENT_KILL, (client_name(lane.client),), at_ns=0, for_ns=to_ns(0.5))
        self.round.script.faults.append(replace(spec, id=self.id("kill"), after=self.round.struck))
        return self.id("kill")
