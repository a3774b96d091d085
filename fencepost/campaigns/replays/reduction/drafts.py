"""Cuts outlines out of a failing history, without running anything.

A trial that fails ends at once, and one that passes plays all its rounds. So the first draft is the one that is
likeliest to fail: the key's own steps, every fault since the first of them, and the writes in between. But a search
reads its keys back after each move, so there the faults of the last move come first. The others make a story slow, and
bring elections that must go the same way.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from checker import Finding
from checker.faults.traits import Topology, traits
from checker.severity import is_safety
from fencepost.campaigns.replays.reduction.background import (
    WARM_UP_S,
    with_long_log,
    with_use_after_faults,
    with_warm_up,
    with_writes,
)
from fencepost.campaigns.replays.reduction.key_calls import broken_call, key_calls
from fencepost.campaigns.replays.reduction.outline import UPKEEP, Call, Election, Fault, Outline
from fencepost.campaigns.replays.reduction.retelling import leases_end
from fencepost.results.diagnosis.clusters.cluster import LEADER_LAG_S, Cluster
from fencepost.results.diagnosis.first_violations import shown_s
from fencepost.scenario import Scenario
from nemesis import kinds
from nemesis.spec import FaultSpec
from nemesis.walk.move_names import MOVE

#: A key of the search lives through six changes of the topology, each with a restart or a second node.
FAULTS_MAX = 12
#: The faults before the key's first call that a later draft adds, and those that a bug without a key starts with.
EARLIER_FAULTS = 4

#: The options of each fault, by its ID in the history.
Options = Mapping[str, Mapping[str, Any]]


def drafts(finding: Finding, cluster: Cluster, base: Scenario, options: Options) -> dict[str, Outline]:
    """Return the outlines to try in turn, by name, until one shows the violation again. Some may be equal."""
    nodes = base.node_names()
    calls = key_calls(finding, cluster)
    cited = [call for call in calls if call.is_cited]
    end_s = min(calls[-1].end_s if calls else math.inf, shown_s(finding))
    faults = _faults(cluster, nodes, options, {call.client for call in cited}, end_s)
    whole = Outline(
        nodes, calls, faults, _elections(cluster, end_s), shows_at_end=bool(finding.operations) and not calls
    )

    def with_only(kept: Sequence[Fault], outline: Outline) -> Outline:
        """Return the outline with only these faults, and with the writes around them."""
        steps_end_s = end_s if calls else min(end_s, max((fault.end_s for fault in kept), default=0))
        if calls and calls[-1].repeats:
            steps_end_s = calls[-1].start_s
        others = [fault for fault in faults if fault not in kept]
        return with_writes(outline, cluster, kept, steps_end_s).without(others)

    start_s = min((call.start_s for call in cited), default=math.inf)
    touching = _at_most([fault for fault in faults if fault.end_s >= start_s])
    if not calls or broken_call(finding):  # the damage is older than any key that shows it
        chain = _last_chain([fault for fault in faults if fault.start_s <= start_s])
        touching = [fault for fault in faults if fault in chain or (calls and fault in touching)]
    earlier = [fault for fault in faults if fault.end_s < start_s and fault not in touching][-EARLIER_FAULTS:]
    ordered = _with_answers_before_cuts(whole)
    own = with_only(touching, ordered.only_own_steps())
    paced = replace(with_only(touching, whole), writes=(), paced=True)
    wide = with_only([*earlier, *touching], ordered)

    lease_ms = max(base.workload.lease_ms, 2000 * WARM_UP_S if leases_end(base) else 0)
    # A call that has stopped working had been in use, if only in the cluster's earlier cases.
    broken = [action for action in UPKEEP if action == broken_call(finding)]
    if broken and own.shows_at_end:
        own = with_use_after_faults(own, broken[0], lease_ms)
    found = {}
    latest = _of_last_move(touching, cluster)
    if calls and is_safety(finding.claim) and latest != touching:
        found["last move"] = with_only(latest, ordered.only_own_steps())
    found["own steps"] = with_warm_up(own, broken, lease_ms)
    for forced in own.only_cited().with_leader_cut_off_first():
        found["leader cut off first"] = forced
    found["original pauses"] = paced
    offered = [action for action in UPKEEP if action in base.workload.asks]
    found["used cluster"] = with_warm_up(with_long_log(wide), offered, lease_ms)
    found["no pauses"] = replace(paced, paced=False)
    found["load"] = _under_load(paced if touching else whole.without(faults[:-1]))
    found["load and earlier faults"] = _under_load(wide)
    return {name: draft for name, draft in found.items() if draft.calls or draft.faults or draft.under_load}


def _of_last_move(faults: list[Fault], cluster: Cluster) -> list[Fault]:
    """Return those of the faults that belong to the same move as the last. Without moves, all do."""
    last_s = max((fault.start_s for fault in faults), default=0)
    moves_s = (cluster.seconds(event.index) for event in cluster.history.events if event.f == MOVE)
    began_s = max((time_s for time_s in moves_s if time_s <= last_s), default=-math.inf)
    return [fault for fault in faults if fault.start_s >= began_s]


def _with_answers_before_cuts(outline: Outline) -> Outline:
    """Return the outline with each call that was answered while a cut was being made just before that cut.

    A correct leader would fail it in a replay. Later drafts try the other order, in case that answer was the bug.
    """

    def moved(call: Call) -> Call:
        for fault in outline.faults:
            if fault.spec.fault == kinds.PARTITION and fault.start_s <= call.end_s < fault.verified_s:
                end_s = fault.start_s - (fault.verified_s - call.end_s) / 1e6  # several such calls keep their order
                return replace(call, start_s=min(call.start_s, end_s), end_s=end_s)
        return call

    earlier = (moved(call) if call.is_answered and not call.repeats else call for call in outline.calls[:-1])
    return replace(outline, calls=(*earlier, *outline.calls[-1:]))


def _at_most(faults: list[Fault]) -> list[Fault]:
    """Return `FAULTS_MAX` of the faults. The one that loses a write follows it closely, and the last exposes that."""
    middle = faults[FAULTS_MAX // 2 : -FAULTS_MAX // 2]
    return [fault for fault in faults if fault not in middle]


def _last_chain(faults: Sequence[Fault]) -> list[Fault]:
    """Return the last faults between which the cluster was never whole."""
    chain: list[Fault] = []
    for fault in faults:
        if all(other.end_s < fault.start_s for other in chain):
            chain = []
        chain.append(fault)
    return chain[-EARLIER_FAULTS:]


def _under_load(outline: Outline) -> Outline:
    return replace(outline.sparing_clients(), calls=(), writes=(), paced=True, under_load=True, shows_at_end=False)


def _faults(
    cluster: Cluster, nodes: tuple[str, ...], options: Options, clients: set[int], end_s: float
) -> tuple[Fault, ...]:
    """Return the faults that began before `end_s`, without those of other clients."""
    faults = []
    for fault in cluster.timeline.faults:
        if (
            fault.start_s > end_s
            or fault.kind not in kinds.KINDS
            or not fault.took_effect
            or fault.id in cluster.background
        ):
            continue
        given = {**cluster.timeline.details.get(fault.id, {}), **options.get(fault.id, {})}
        spec = FaultSpec(fault.kind, options=tuple(_options(fault.kind, given)))
        spec = replace(spec, cuts=fault.cuts) if fault.cuts else replace(spec, target=fault.targets)
        verified_s = cluster.seconds(cluster.in_effect_from(fault))
        # A node that still answered was not down yet, whereas a cut-off one may answer at any time.
        start_s = verified_s if traits(fault.kind).topology is Topology.DOWN else fault.start_s
        end_of_fault_s = max(verified_s, fault.healing_s or math.inf)
        faults.append(Fault(spec, start_s, verified_s, end_of_fault_s).among(nodes, clients))
    return tuple(fault for fault in faults if fault.targets)


def _options(kind: str, given: Mapping[str, Any]) -> Iterator[tuple[str, kinds.Value]]:
    for name, parameter in sorted(kinds.parameters(kind).items()):
        value = tuple(given[name]) if isinstance(given.get(name), list) else given.get(name)
        # Which clock a fault shifts by default depends on the system.
        if value is not None and (value != parameter.default or parameter.form is kinds.Form.CLOCK):
            yield name, value


def _elections(cluster: Cluster, end_s: float) -> tuple[Election, ...]:
    """Return the changes of the leader. A new one may serve before the monitor sees it, which then dates its term."""
    elections: list[Election] = []
    for leader in cluster.timeline.leaders:
        if not elections:
            elections.append(Election(-math.inf, leader.node))
        elif leader.node != elections[-1].node and not cluster.may_be_stale(leader):
            is_late = end_s <= leader.time_s <= end_s + LEADER_LAG_S
            elections.append(Election(math.nextafter(end_s, 0) if is_late else leader.time_s, leader.node))
    return tuple(election for election in elections if election.time_s < end_s)
