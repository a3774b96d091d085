"""Cuts outlines out of a failing history, without running anything: the narrowest first."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from checker import Finding, verdict
from checker.claims import fencing
from checker.claims.catalog import EXCLUSION
from checker.faults.traits import Topology, traits
from checker.history import Operation
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import LOST
from checker.timeline import NANOSECONDS
from fencepost.diagnosis.clusters.cluster import LEADER_LAG_S, Cluster
from fencepost.diagnosis.clusters.incident import is_grant
from fencepost.diagnosis.first_violations import shown_s
from fencepost.replays.reduction.outline import Call, Election, Fault, Outline
from nemesis import kinds
from nemesis.spec import CLIENT, FaultSpec

#: A longer story would be no easier to read than the original.
CALLS_MAX, FAULTS_MAX = 12, 8
_USES_GRANT = ("release", "renew", LOST, "write")
#: The arguments of a call that mean the same in another run.
_ARGUMENTS = ("lease_ms", "wait_ms", "abandon_ms", "data", "guarded", "shared")

#: The options of each fault, by its ID in the history.
Options = Mapping[str, Mapping[str, Any]]


def drafts(
    finding: Finding, cluster: Cluster, nodes: tuple[str, ...], options: Options, *, by_chance: bool
) -> list[Outline]:
    """Return the outlines to try in turn, until one shows the violation again.

    A violation that a random workload met `by_chance` is more likely to be a race than one that a script provoked.
    """
    calls = _calls(finding, cluster)
    cited = [call for call in calls if call.is_cited]
    end_s = max((call.end_s for call in cited), default=shown_s(finding))
    faults = _faults(cluster, nodes, options, {call.client for call in cited}, end_s)
    whole = Outline(nodes, calls, faults, _elections(cluster, end_s), paced=True)

    start_s = min((call.start_s for call in cited), default=faults[-1].start_s if faults else 0)
    recent = [fault for fault in faults if fault.end_s >= start_s]
    # The fault that loses a write follows it closely, and the one that exposes the loss comes last.
    middle = recent[FAULTS_MAX // 2 : -FAULTS_MAX // 2]
    narrow = whole.without([fault for fault in faults if fault not in recent or fault in middle])
    wide = whole.without(faults[:-FAULTS_MAX])
    quick = replace(narrow.only_cited(), paced=False)
    race = narrow if narrow.faults else whole.without(faults[:-1])
    forced = list(quick.with_leader_cut_off_first())
    found = [*forced, quick, narrow] if by_chance else [quick, narrow, *forced]
    found += replace(narrow, paced=False), wide, _under_load(race), _under_load(wide)
    return list(dict.fromkeys(outline for outline in found if outline.calls or outline.faults or outline.under_load))


def _under_load(outline: Outline) -> Outline:
    of_clients = [fault for fault in outline.faults if all(map(CLIENT.fullmatch, fault.targets))]
    return replace(outline.without(of_clients), calls=(), under_load=True)


def _calls(finding: Finding, cluster: Cluster) -> tuple[Call, ...]:
    """Return the calls that a violation rests on, and the latest others on their keys."""
    cited = _cited(finding, cluster)
    if not cited:
        return ()
    last = cited[-1]
    keys = dict.fromkeys(call.key for call in cited)
    on_keys = [call for key in keys for call in cluster.history.by_key[key] if call.index <= last.end]
    on_keys = sorted((call for call in on_keys if call.invoke.time <= last.last_time), key=_end)
    grants = {call.index: call.index for call in on_keys if is_grant(call)}
    for key in keys:
        uses = calls_by_grant(cluster.history.by_key[key], _USES_GRANT)
        grants |= {use.index: grant for grant, own in uses.items() for use in own}

    def with_their_grants(chosen: Iterable[Operation]) -> set[int]:
        indexes = {call.index for call in chosen}
        used = {grants[index] for index in indexes if index in grants}
        ends = (call for call in on_keys if call.f == "release" and call.last_time < last.last_time)
        # Of several releases of one grant, the first that succeeded has ended it.
        ordered = sorted(ends, key=lambda call: (call.outcome == "ok", -call.last_time))
        releases = {grants.get(call.index): call.index for call in ordered}
        return indexes | used | {releases[grant] for grant in used if grant in releases}

    needed = with_their_grants(cited)
    writes = [call for call in on_keys if call.outcome != "fail" and call.last_time < last.last_time]
    kept = needed | with_their_grants(writes[-CALLS_MAX // 2 :])
    return tuple(
        _call(call, cluster, grants.get(call.index), is_cited=call.index in needed)
        for call in on_keys
        if call.index in kept and (call.f not in _USES_GRANT or call.index in grants)
    )


def _cited(finding: Finding, cluster: Cluster) -> list[Operation]:
    indexes = {call.index for call in finding.operations}
    cited = sorted((call for call in cluster.history.operations if call.index in indexes), key=_end)
    granted = list(filter(is_grant, cited))
    if finding.claim in (*EXCLUSION, fencing.CLAIM) and len(granted) > 1:  # later calls only show how long it lasted
        cited = cited[: cited.index(granted[-1]) + 1]
    return cited[-CALLS_MAX:]


def _end(call: Operation) -> tuple[int, int]:
    return call.last_time, call.index


def _call(call: Operation, cluster: Cluster, grant: int | None, *, is_cited: bool) -> Call:
    value = {name: call.value[name] for name in _ARGUMENTS if name in call.value}
    if call.outcome == "ok":
        value.pop("abandon_ms", None)  # the reply came first
    return Call(
        call.invoke.time / NANOSECONDS,
        call.last_time / NANOSECONDS,
        cluster.timeline.client(call.process),
        None if cluster.roams else call.node,
        call.f,
        call.key,
        tuple(value.items()),
        grant,
        is_cited,
    )


def _faults(
    cluster: Cluster, nodes: tuple[str, ...], options: Options, clients: set[int], end_s: float
) -> tuple[Fault, ...]:
    """Return the faults that began before `end_s`, without those of other clients."""
    faults = []
    for fault in cluster.timeline.faults:
        if fault.start_s > end_s or fault.kind not in kinds.KINDS or not fault.took_effect:
            continue
        spec = _spec(fault, nodes, {**cluster.timeline.details.get(fault.id, {}), **options.get(fault.id, {})}, clients)
        if not (spec.target or spec.cuts):
            continue
        verified_s = cluster.seconds(cluster.in_effect_from(fault))
        # A node that still answered was not down yet, whereas a cut-off one may answer at any time.
        start_s = verified_s if traits(fault.kind).topology is Topology.DOWN else fault.start_s
        faults.append(Fault(spec, start_s, verified_s, fault.healing_s or math.inf))
    return tuple(faults)


def _spec(fault: verdict.Fault, nodes: tuple[str, ...], given: Mapping[str, Any], clients: set[int]) -> FaultSpec:
    def takes_part(name: str) -> bool:
        client = CLIENT.fullmatch(name)
        return client is None or int(client[1]) in clients

    spec = FaultSpec(fault.kind, options=tuple(_options(fault.kind, given)))
    if not fault.cuts:
        return replace(spec, target=tuple(filter(takes_part, fault.targets)))
    cuts = tuple(link for link in fault.cuts if all(map(takes_part, link)))
    for node in nodes:
        if set(cuts) == {link for other in nodes if other != node for link in ((node, other), (other, node))}:
            return replace(spec, target=(node,))
    return replace(spec, cuts=cuts)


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
