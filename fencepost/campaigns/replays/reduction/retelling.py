"""Turns an outline into a scenario: nodes become roles, and times become events.

The story must also run on a fixed service, and pass there. So a step `needs` only what a correct lock would give it:
nothing through a node under a fault, and for the last step, which went wrong, only some answer, unless
every earlier lease must end.
"""

from __future__ import annotations

import math
import statistics
from collections import Counter
from collections.abc import Callable, Hashable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any

from checker.operations import LOST
from checker.timeline import NANOSECONDS
from cluster.quantities import NS_PER_MS
from fencepost.campaigns.replays.reduction.outline import TURNS_MAX, Call, Election, Fault, Outline, Writes
from fencepost.scenario import Expectation, Scenario, adapters, brief
from fencepost.scenario.workload import LIBRARY_PLACEHOLDER, PLACEHOLDER, SCRIPT_RATE
from nemesis import kinds, roles
from nemesis.faults.clients import client_name
from nemesis.node_references import SERVES
from nemesis.spec import FOR_NS_MIN, FaultSpec
from nemesis.step_signals import HEALED, REPLACED, STARTED
from workloads.behaviours import steady
from workloads.spec import WAIT, Step, WorkloadSpec
from workloads.step_results import ANSWERED, GRANTED

#: Shorter pauses are the harness's own latency, and longer ones are rounded up to a multiple of this.
GRAIN_S = 0.5
#: Such a pause takes no noticeable part of this lease.
LONG_LEASE_MS = 10_000
#: The load that replaces a script, and how long any load runs before the first fault.
LOAD_CLIENTS_PER_NODE, LOAD_RATE, LOAD_LEASE_MS, LEAD_IN_S = 4, 500.0, 30_000, 1.0
#: What a step waits for may take this many times as long as it did in the original run.
PATIENCE = 1.5


def leases_end(scenario: Scenario) -> bool:
    """Return whether a grant expires unless its holder's steps renew it."""
    promises = adapters.promises(scenario)
    return promises is None or promises.lease == "ends"


def retold(outline: Outline, base: Scenario, rounds: int, *, releases: bool) -> Scenario:
    """Return the outline as a story on the cluster of `base`, which repeats for up to `rounds`.

    With `releases`, the holders release at the end, so that a run that passes need not wait for their leases.
    """
    story = _Story(outline, base)
    story.tell(releases=releases)
    workload = _load(base, story.steps) if outline.under_load else _script(base, story.steps)
    scenario = replace(
        base,
        roles=story.roles,
        repeat=rounds,
        workload=workload,
        nemesis=story.nemesis(),
        seed=0,
        coverage={},
        expect=Expectation(),
        reproduces=None,
    )
    scenario = brief.fitted(scenario)
    # Only acquires imply a key, and a story may just inspect one.
    keys = max(scenario.workload.keys, len({step.key for step in story.steps if step.key}))
    return replace(scenario, workload=replace(scenario.workload, keys=keys))


def _script(base: Scenario, steps: list[Step]) -> WorkloadSpec:
    usual = PLACEHOLDER if base.library is None else LIBRARY_PLACEHOLDER
    leases_ms = [dict(step.value)["lease_ms"] for step in steps if "lease_ms" in dict(step.value)]
    return replace(
        usual,
        kind=base.workload.kind if any(step.do in ("write", "read") for step in steps) else usual.kind,
        rate=SCRIPT_RATE,
        lease_ms=statistics.mode(leases_ms or [base.workload.lease_ms]),
        asks=base.workload.asks,
        handover=base.workload.handover,
        steps=tuple(steps),
    )


def _load(base: Scenario, steps: list[Step]) -> WorkloadSpec:
    workload = replace(base.workload, prefix="", wire=None, steps=tuple(steps))
    if base.workload.steps is None or workload.load:
        return replace(workload, load=workload.load or workload.clients)
    hold_ms = 1000, LOAD_LEASE_MS * 3 // 4
    clients = LOAD_CLIENTS_PER_NODE * base.nodes
    return replace(workload, kind=steady.KIND, load=clients, rate=LOAD_RATE, lease_ms=LOAD_LEASE_MS, hold_ms=hold_ms)


class _Story:
    """Goes through an outline in order of time. Each step or fault waits for the events since the one before it."""

    def __init__(self, outline: Outline, base: Scenario) -> None:
        self._outline = outline
        self._base = base
        self.roles: dict[str, str] = {}
        self.steps: list[Step] = []
        self._faults: dict[Fault, FaultSpec] = {}
        self._calls: dict[Call, Step] = {}
        self._role_of: dict[str, str] = {}
        self._names: Counter[str] = Counter()
        self._after: list[str] = []
        self._now_s = -math.inf
        self._latest_s: float | None = None
        #: The nodes whose faults have ended since the last step or fault.
        self._returning: list[str] = []
        clients = dict.fromkeys(call.client for call in outline.calls)
        self._clients = {client: number for number, client in enumerate(clients)}
        self._keys: list[Hashable] = list(dict.fromkeys(call.key for call in outline.calls))
        #: The clients of the other writes, which are numbered after those of the calls.
        self._writers: dict[Hashable, int] = {}

    def tell(self, *, releases: bool) -> None:
        # A node with no data has nothing to get wrong.
        if not (self._outline.calls or self._outline.writes or self._outline.under_load):
            self.steps.append(Step(0, 0, "acquire", "k1", id="use", retry_ns=self._base.recovery_ns, turns=1))
            self._after = ["use"]
        if self._outline.under_load and not self._outline.faults:
            self.steps.append(Step(_rounded_ns(LEAD_IN_S), 0, WAIT, ""))
        for time_s, happen in sorted(self._moments(), key=lambda moment: moment[0]):
            self._now_s = time_s
            happen()
        if releases:
            self._release()

    def nemesis(self) -> tuple[FaultSpec, ...]:
        return tuple(self._faults.values())

    def _moments(self) -> Iterator[tuple[float, Callable[[], None]]]:
        outline = self._outline
        for call in outline.calls:
            # A call whose answer a fault has lost may have taken effect at once.
            is_hit = any(fault.start_s < call.end_s and call.start_s < fault.end_s for fault in outline.faults)
            is_instant = (call.is_answered or not is_hit) and not (call.repeats or outline.paced)
            yield call.end_s if is_instant else call.start_s, partial(self._start_call, call)
            yield call.end_s, partial(self._end_series if call.repeats else self._end_call, call)
        for writes in outline.writes:
            yield writes.time_s, partial(self._write if writes.is_answered else self._write_unanswered, writes)
        for fault in outline.faults:
            yield fault.start_s, partial(self._start_fault, fault)
            yield fault.verified_s, partial(self._verify_fault, fault)
            yield fault.end_s, partial(self._end_fault, fault)
        for election in outline.elections[1:]:
            yield election.time_s, partial(self._elect, election)

    # ---- order

    def _cue(self, name: str) -> tuple[tuple[str, ...], int]:
        """Return the events and the delay (ns) that start a step or fault, and make the next one wait for it."""
        after, pause_s = tuple(self._after), self._pause_s()
        self._after, self._returning, self._latest_s = [name + STARTED], [], self._now_s
        return after, _rounded_ns(pause_s) if self._outline.paced and pause_s >= GRAIN_S else 0

    def _await_returning(self) -> None:
        """Make what follows wait until the nodes whose faults have ended serve again, unless a fault may stop them."""
        nodes = [node for node in self._returning if node in self._role_of]
        if nodes and not replace(self._outline, faults=tuple(self._faults)).disturbed_at(self._now_s):
            self._after += [self._role_of[node] + SERVES for node in dict.fromkeys(nodes)]
            self._latest_s = self._now_s

    def _pause_s(self) -> float:
        if self._latest_s is None:
            return LEAD_IN_S if self._outline.under_load else 0
        return self._now_s - self._latest_s

    def _happened(self, name: str | None, suffix: str = "") -> None:
        """Make what follows wait for an event, instead of the earlier ones of the same step or fault."""
        self._after = [*(event for event in self._after if event.partition(".")[0] != name), f"{name}{suffix}"]
        self._latest_s = self._now_s

    def _name(self, stem: str) -> str:
        self._names[stem] += 1
        name = stem if self._names[stem] == 1 else f"{stem}{self._names[stem]}"
        return self._name(stem) if name in self._outline.nodes else name

    def _role(self, node: str, time_s: float) -> str:
        """Return a node's role, which describes it as it is at its first use."""
        if node not in self._role_of:
            leader = self._outline.leader_at(time_s)
            if node == leader:
                kind, stem = roles.LEADER, "new" if roles.LEADER in self.roles.values() else "old"
            elif leader is None or leader in self._role_of:  # different roles get different nodes anyway
                kind, stem = roles.ANY, "other" if self.roles else "chosen"
            else:
                kind, stem = roles.FOLLOWER, "peer"
            self._role_of[node] = self._name(stem)
            self.roles[self._role_of[node]] = kind
        return self._role_of[node]

    # ---- calls

    def _start_call(self, call: Call) -> None:
        is_rival = any(other.key == call.key and other.client != call.client for other in self._calls)
        name = self._name({LOST: "check", "acquire": "rival" if is_rival else "take"}.get(call.do, call.do))
        if call.do != "acquire" and not (self._outline.paced or call.repeats):  # the others can be retried instead
            self._await_returning()
        # Nothing waits for a series, which goes on beside the other steps.
        after, delay_ns = (tuple(self._after), 0) if call.repeats else self._cue(name)
        own = [step for other, step in self._calls.items() if other.client == call.client]
        if not delay_ns:  # a client's steps run in order anyway
            after = tuple(event for event in after if event not in [step.id for step in own])
        node = self._seat(call.node) if call.node in self._outline.nodes and not own else None
        key = self._key(call.key)
        step = Step(delay_ns, self._clients[call.client], call.do, key, call.value, id=name, after=after, node=node)
        if call.do != "acquire" and call.grant is not None:
            step = replace(step, grant=self._acquire_of(call).id)
        self._calls[call] = self._with_needs(step, call)
        self.steps.append(self._calls[call])

    def _key(self, original: Hashable) -> str:
        if original not in self._keys:
            self._keys.append(original)
        return f"k{self._keys.index(original) + 1}"

    def _seat(self, node: str) -> str:
        """Return how a step names its node. A new leader gets no role if another role's node may win instead."""
        is_new = node not in self._role_of and node == self._outline.leader_at(self._now_s)
        away = {node for fault in self._faults if fault.lasts_at(self._now_s) for node in fault.victims}
        is_contested = roles.LEADER in self.roles.values() and not away.issuperset(self._role_of)
        is_hit_later = any(node in fault.victims for fault in self._outline.faults if fault not in self._faults)
        return roles.LEADER if is_new and is_contested and not is_hit_later else self._role(node, self._now_s)

    def _acquire_of(self, use: Call) -> Step:
        return next(step for call, step in self._calls.items() if call.is_grant and call.grant == use.grant)

    def _with_needs(self, step: Step, call: Call) -> Step:
        outline = self._outline
        if call.repeats:
            return replace(step, retry_ns=self._series_ns(call))
        if self._is_disturbed(call):
            insists = call is outline.decisive and call.is_grant
            return replace(step, retry_ns=_rounded_ns(self._since_last_fault_s(call))) if insists else step
        if not call.is_answered and call is not outline.decisive:  # a retry would settle what the run left open
            return step
        is_steady = not any(fault.start_s <= call.end_s for fault in outline.faults)
        # A service may restart a lease at an election.
        expiry_ns = _rounded_ns(2 * max((grant.lease_s for grant in outline.outlived_by(call)), default=0))
        step = replace(step, retry_ns=(0 if is_steady else self._base.recovery_ns) + expiry_ns)
        if not call.is_grant:
            return step
        if call is outline.decisive:
            return self._wrong_grant(step, call)
        return replace(step, needs=(GRANTED,) if call.is_cited else ())

    def _wrong_grant(self, step: Step, call: Call) -> Step:
        """Return the decisive acquire, which asks for as long as the bug may take to show."""
        outline = self._outline
        outlived = outline.outlived_by(call)
        if outlived and outlived == outline.predecessors(call) and leases_end(self._base):
            # A correct lock grants it too, once the renewals have failed or ended.
            renewals_ns = max((self._series_ns(other) for other in outline.calls if other.repeats), default=0)
            return replace(step, retry_ns=step.retry_ns + renewals_ns, needs=(GRANTED,))
        step = replace(step, needs=(ANSWERED,), value=self._with_short_wait(call))
        waited_s = self._since_last_fault_s(call)
        was_refused_first = call.end_s - waited_s < call.refused_s
        if (outlived or was_refused_first) and waited_s >= GRAIN_S and not outline.paced:
            enough = self._wait(step.after, PATIENCE * waited_s)
            return replace(step, retry_ns=max(step.retry_ns, _rounded_ns(PATIENCE * waited_s)), until=(enough,))
        if step.retry_ns and not outline.paced and 1000 * call.lease_s >= LONG_LEASE_MS:
            # One answer decides, and many services end leases only at their next periodic sweep.
            step = replace(step, at_ns=_rounded_ns(GRAIN_S))
        return step

    def _with_short_wait(self, call: Call) -> tuple[tuple[str, Any], ...]:
        """Return a wrong grant's arguments with only the wait that it needed, so that a correct lock refuses it."""
        outline = self._outline
        if outline.paced:  # the call begins when it did, perhaps before its fault
            return call.value
        changes_s = [won.time_s for won in outline.elections] + [fault.start_s for fault in outline.faults]
        waited_s = call.end_s - max(time_s for time_s in (call.start_s, *changes_s) if time_s <= call.end_s)
        needed_ms = _rounded_ns(PATIENCE * waited_s) // NS_PER_MS if waited_s >= GRAIN_S else 0
        return tuple((name, min(value, needed_ms) if name == "wait_ms" else value) for name, value in call.value)

    def _wait(self, after: tuple[str, ...], seconds: float) -> str:
        """Add a step that ends some time after these events, and return its name."""
        name = self._name("enough")
        self.steps.append(Step(_rounded_ns(seconds), 0, WAIT, "", id=name, after=after))
        return name

    def _series_ns(self, call: Call) -> int:
        """Return how long a series may last if the event that ends it is late."""
        return _rounded_ns(PATIENCE * (call.end_s - call.start_s) + call.lease_s)

    def _is_disturbed(self, call: Call) -> bool:
        """Return whether a correct service may fail the call, because its node or the leader is under a fault."""
        involved = {call.node, self._outline.leader_at(call.end_s)} - {None} or set(self._outline.nodes)
        return not involved.isdisjoint(self._outline.disturbed_at(call.end_s))

    def _since_last_fault_s(self, call: Call) -> float:
        starts_s = (fault.start_s for fault in self._outline.faults if fault.start_s <= call.end_s)
        return call.end_s - max(starts_s, default=self._outline.only_cited().start_s)

    def _end_call(self, call: Call) -> None:
        self._happened(self._calls[call].id)

    def _end_series(self, call: Call) -> None:
        step = self._calls[call]
        has_just_begun = self._latest_s is None or self._latest_s <= call.start_s
        if has_just_begun or self._pause_s() >= GRAIN_S:
            self._after, self._latest_s = [self._wait(tuple(self._after), self._pause_s())], self._now_s
        self.steps[self.steps.index(step)] = replace(step, id=None, until=(self._after[-1],))

    def _release(self) -> None:
        outline = self._outline
        for call in outline.unreleased():
            acquire = self._calls[call]
            if call is outline.decisive:
                continue  # a correct lock need not grant it
            if outline.decisive and call in outline.outlived_by(outline.decisive) and leases_end(self._base):
                continue
            release = Step(0, acquire.client, "release", acquire.key, grant=acquire.id, after=(*self._after,))
            # A fault may have closed the holder's connection, and a run whose releases all raise cannot pass.
            self.steps.append(replace(release, retry_ns=self._base.recovery_ns) if outline.faults else release)

    # ---- other writes

    def _write(self, writes: Writes) -> None:
        if writes.node in self._outline.disturbed_at(writes.time_s):  # it has taken over another node's part
            return
        turns = writes.turns
        previous = self.steps[-1] if self.steps else None
        if previous is not None and previous.turns and self._after == [previous.id]:  # a fault between them is gone
            if not previous.retry_ns:
                self.steps[-1] = replace(previous, turns=min(TURNS_MAX, previous.turns + turns))
                return
            turns -= 1
        elif self._faults:
            # Only one turn waits for the cluster. If all did, a cluster that is down would take an hour to give up on.
            self._add_turns("served", writes, turns=1, retry_ns=self._base.recovery_ns)
            turns -= 1
        if turns:
            self._add_turns("writes", writes, turns=turns)

    def _add_turns(self, stem: str, writes: Writes, **fields: Any) -> None:
        name = self._name(stem)
        after, _ = self._cue(name)
        self.steps.append(replace(self._turn(writes, writes.node), id=name, after=after, **fields))
        self._happened(name)

    def _write_unanswered(self, writes: Writes) -> None:
        if writes.node in self._outline.disturbed_at(writes.time_s):
            self.steps.append(replace(self._turn(writes, writes), after=tuple(self._after)))

    def _turn(self, writes: Writes, writer: Hashable) -> Step:
        """Return one turn of a writer, which has its own client and key."""
        node = None
        if writer not in self._writers:
            self._writers[writer] = len(self._clients) + len(self._writers)
            node = self._seat(writes.node) if writes.node in self._outline.nodes else None
        terms = ("lease_ms", self._base.workload.lease_ms), ("wait_ms", 0)
        return Step(0, self._writers[writer], "acquire", self._key((writer,)), terms, turns=1, node=node)

    # ---- faults

    def _start_fault(self, fault: Fault) -> None:
        name = self._name("cut" if fault.spec.fault == kinds.PARTITION else fault.spec.fault)
        if self._pause_s() >= GRAIN_S:
            self._await_returning()
        lease_pause_s = self._lease_pause_s()
        after, delay_ns = self._cue(name)
        delay_ns = delay_ns or _rounded_ns(lease_pause_s)
        self._faults[fault] = replace(self._by_role(fault), id=name, after=after, at_ns=delay_ns or None)

    def _lease_pause_s(self) -> float:
        """Return the pause that has just ended under a fault, if a lease's end may depend on it; otherwise 0."""
        last = self._outline.decisive
        if last is None or last.end_s < self._now_s or not self._outline.outlasts_lease:
            return 0
        is_under_fault = any(fault.end_s >= self._now_s for fault in self._faults)
        return self._pause_s() if is_under_fault and self._pause_s() >= GRAIN_S else 0

    def _sweep_s(self, fault: Fault) -> float:
        """Return how long a clock stays shifted after the steps under it, for a periodic sweep of leases to see it."""
        last = self._outline.decisive
        is_hidden = fault.spec.fault == kinds.CLOCK and last is not None and fault.end_s < last.end_s
        return fault.end_s - fault.verified_s if is_hidden and not self._outline.paced else 0

    def _by_role(self, fault: Fault) -> FaultSpec:
        nodes = self._outline.nodes
        if fault.spec.cuts is None and set(fault.targets) == set(nodes):
            return replace(fault.spec, target="all")
        leader = self._outline.leader_at(self._now_s)
        touched = sorted((node for node in fault.targets if node in nodes), key=lambda node: node != leader)
        names = {node: self._role(node, self._now_s) for node in touched}
        names |= {client_name(client): client_name(number) for client, number in self._clients.items()}
        return fault.renamed(names).spec

    def _verify_fault(self, fault: Fault) -> None:
        name = self._faults[fault].id
        if f"{name}{STARTED}" in self._after:
            self._happened(name)

    def _elect(self, election: Election) -> None:
        lasting = [fault for fault in self._outline.deposing(election) if fault.lasts_at(election.time_s)]
        if lasting:
            self._happened(self._faults[lasting[-1]].id, REPLACED)

    def _end_fault(self, fault: Fault) -> None:
        spec = self._faults[fault]
        last = self._outline.decisive
        is_idle = self._outline.paced and self._pause_s() >= GRAIN_S and not (last and last.end_s < self._now_s)
        if self._after[-1] == spec.id or (is_idle and math.isfinite(fault.end_s)):
            lasted_s = fault.end_s - fault.verified_s if math.isfinite(fault.end_s) else 0
            self._faults[fault] = replace(spec, for_ns=max(FOR_NS_MIN, _rounded_ns(lasted_s)))
        elif pause_s := self._lease_pause_s() or self._sweep_s(fault):
            self._faults[fault] = replace(spec, until=(self._wait(tuple(self._after), pause_s),))
            self._after = []
        else:
            self._faults[fault] = replace(spec, until=(self._after.pop(),))
        self._returning += fault.victims if fault.may_depose else ()
        self._happened(spec.id, HEALED)


def _rounded_ns(seconds: float) -> int:
    return round(math.ceil(seconds / GRAIN_S) * GRAIN_S * NANOSECONDS)
