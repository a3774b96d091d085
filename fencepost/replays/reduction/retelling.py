"""Turns an outline into a scenario: nodes become roles, and times become events.

The story must also run on a fixed service, and pass there. So a step `needs` only what a correct lock would give it:
nothing through a node under a fault, and for the last step, which went wrong, only some answer.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from functools import partial

from checker.operations import LOST
from checker.timeline import NANOSECONDS
from fencepost.replays.reduction.outline import Call, Election, Fault, Outline
from fencepost.scenario import Expectation, Scenario, brief
from fencepost.scenario.workload import LIBRARY_PLACEHOLDER, PLACEHOLDER, SCRIPT_RATE
from nemesis import kinds, roles
from nemesis.faults.clients import client_name
from nemesis.node_references import SERVES
from nemesis.spec import FOR_NS_MIN, FaultSpec
from nemesis.step_signals import HEALED, REPLACED, STARTED
from workloads.behaviours import steady
from workloads.spec import ANSWER, WAIT, Step, WorkloadSpec
from workloads.step_results import ANSWERED, GRANTED

#: Shorter pauses are the harness's own latency, and longer ones are rounded up to a multiple of this.
GRAIN_S = 0.5
#: Such a pause takes no noticeable part of this lease.
LONG_LEASE_MS = 10_000
#: The load that replaces a script, and how long any load runs before the first fault.
LOAD_CLIENTS_PER_NODE, LOAD_RATE, LOAD_LEASE_MS, LEAD_IN_S = 4, 500.0, 30_000, 1.0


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
    return brief.fitted(scenario)


def _script(base: Scenario, steps: list[Step]) -> WorkloadSpec:
    usual = PLACEHOLDER if base.library is None else LIBRARY_PLACEHOLDER
    leases_ms = [dict(step.value)["lease_ms"] for step in steps if "lease_ms" in dict(step.value)]
    return replace(
        usual,
        kind=base.workload.kind if any(step.do in ("write", "read") for step in steps) else usual.kind,
        rate=SCRIPT_RATE,
        lease_ms=max(leases_ms, default=base.workload.lease_ms),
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
        self._keys = list(dict.fromkeys(call.key for call in outline.calls))

    def tell(self, *, releases: bool) -> None:
        if not (self._outline.calls or self._outline.under_load):  # a node with no data has nothing to get wrong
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
            yield call.start_s if outline.paced else call.end_s, partial(self._start_call, call)
            yield call.end_s, partial(self._end_call, call)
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
        name = self._name(
            {LOST: "check", "acquire": "rival" if self._clients[call.client] else "take"}.get(call.do, call.do)
        )
        if call.do != "acquire" and not self._outline.paced:  # an acquire can be retried instead
            self._await_returning()
        after, delay_ns = self._cue(name)
        own = [step for other, step in self._calls.items() if other.client == call.client]
        if not delay_ns:  # a client's steps run in order anyway
            after = tuple(event for event in after if event not in [step.id for step in own])
        node = self._seat(call.node) if call.node in self._outline.nodes and not own else None
        key = f"k{self._keys.index(call.key) + 1}"
        step = Step(delay_ns, self._clients[call.client], call.do, key, call.value, id=name, after=after, node=node)
        if call.do != "acquire" and call.grant is not None:
            step = replace(step, grant=self._acquire_of(call).id)
        self._calls[call] = self._with_needs(step, call)
        self.steps.append(self._calls[call])

    def _seat(self, node: str) -> str:
        """Return how a step names its node. A new leader gets no role if another role's node may win instead."""
        is_new = node not in self._role_of and node == self._outline.leader_at(self._now_s)
        is_contested = roles.LEADER in self.roles.values() and len(self.roles) > 1
        is_hit_later = any(node in fault.targets for fault in self._outline.faults)
        return roles.LEADER if is_new and is_contested and not is_hit_later else self._role(node, self._now_s)

    def _acquire_of(self, use: Call) -> Step:
        return next(step for call, step in self._calls.items() if call.is_grant and call.grant == use.grant)

    def _with_needs(self, step: Step, call: Call) -> Step:
        outline = self._outline
        is_last = call is outline.calls[-1]
        if self._is_disturbed(call) and not is_last:
            return step
        is_steady = not any(fault.start_s <= call.end_s for fault in outline.faults)
        # A service may restart a lease at an election.
        retry_ns = (0 if is_steady else self._base.recovery_ns) + 2 * self._expired_lease_ns(call)
        if self._is_disturbed(call):
            return replace(step, retry_ns=_rounded_ns(self._since_last_fault_s(call))) if call.is_grant else step
        if not call.is_grant:
            return replace(step, retry_ns=retry_ns)
        if not is_last:
            return replace(step, retry_ns=retry_ns, needs=(GRANTED,) if call.is_cited else ())
        until = (ANSWER,) if retry_ns and not self._expired_lease_ns(call) else ()
        if until and not outline.paced and dict(call.value).get("lease_ms", 0) >= LONG_LEASE_MS:
            # One answer decides, and many services end leases only at their next periodic sweep.
            step = replace(step, at_ns=_rounded_ns(GRAIN_S))
        return replace(step, retry_ns=retry_ns, until=until, needs=(ANSWERED,))

    def _is_disturbed(self, call: Call) -> bool:
        """Return whether a correct service may fail the call, because its node or the leader is under a fault."""
        involved = {call.node, self._outline.leader_at(call.end_s)} - {None} or set(self._outline.nodes)
        return not involved.isdisjoint(self._outline.disturbed_at(call.end_s))

    def _since_last_fault_s(self, call: Call) -> float:
        return min(call.end_s - fault.start_s for fault in self._outline.faults if fault.start_s <= call.end_s)

    def _expired_lease_ns(self, call: Call) -> int:
        """Return the longest lease that had to run out before an acquire was granted; 0 if none had to."""
        earlier = [other for other in self._outline.calls if other.key == call.key and other.end_s < call.end_s]
        leases_ms = [(grant, dict(grant.value).get("lease_ms", 0)) for grant in _unreleased(earlier)]
        expired_ms = [lease_ms for grant, lease_ms in leases_ms if grant.start_s + lease_ms / 1000 <= call.end_s]
        return int(max(expired_ms, default=0)) * 1_000_000 if call.is_grant else 0

    def _end_call(self, call: Call) -> None:
        self._happened(self._calls[call].id)

    def _release(self) -> None:
        for call in _unreleased(self._outline.calls):
            acquire = self._calls[call]
            if call is self._outline.calls[-1]:
                continue  # a correct lock does not grant it
            self.steps.append(Step(0, acquire.client, "release", acquire.key, grant=acquire.id, after=(*self._after,)))

    # ---- faults

    def _start_fault(self, fault: Fault) -> None:
        name = self._name("cut" if fault.spec.fault == kinds.PARTITION else fault.spec.fault)
        if self._pause_s() >= GRAIN_S:
            self._await_returning()
        after, delay_ns = self._cue(name)
        self._faults[fault] = replace(self._by_role(fault), id=name, after=after, at_ns=delay_ns or None)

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
        calls = self._outline.calls
        is_idle = self._outline.paced and self._pause_s() >= GRAIN_S and not (calls and calls[-1].end_s < self._now_s)
        if self._after[-1] == spec.id or (is_idle and math.isfinite(fault.end_s)):
            lasted_s = fault.end_s - fault.verified_s if math.isfinite(fault.end_s) else 0
            self._faults[fault] = replace(spec, for_ns=max(FOR_NS_MIN, _rounded_ns(lasted_s)))
        else:
            self._faults[fault] = replace(spec, until=(self._after.pop(),))
        self._returning += fault.targets if fault.may_depose else ()
        self._happened(spec.id, HEALED)


def _unreleased(calls: Collection[Call]) -> list[Call]:
    released = {call.grant for call in calls if call.do == "release"}
    return [call for call in calls if call.is_grant and call.grant not in released]


def _rounded_ns(seconds: float) -> int:
    return round(math.ceil(seconds / GRAIN_S) * GRAIN_S * NANOSECONDS)
