"""Explains a violation to a newcomer: a headline, numbered steps and the data for a timeline.

It needs only one finding and the history, so it works for recorded histories as well as runs.
`fencepost.report.timeline_drawing` draws the timeline.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any

from checker import severity
from checker.claims import catalog, log_messages
from checker.claims.outages import OUTAGE
from checker.explain import renewals
from checker.faults import unseen_syncs
from checker.faults.fault_scope import PROBE_NS
from checker.history import Event, History, Operation
from checker.operations import OPEN
from checker.options import Options
from checker.promises import EVERYTHING, Promises
from checker.timeline import Timeline
from checker.verdict import Finding, Verdict
from cluster.wire.log import Record
from fencepost.diagnosis import first_violations
from fencepost.diagnosis.clusters import story_steps, wording
from fencepost.diagnosis.clusters.cluster import Cluster, shifts_clock
from fencepost.report import isolation, missing_calls, node_logs, plot_data, suspect_slow_calls
from fencepost.report.call_pairing import Call, Ending
from fencepost.report.history_view import HistoryView
from fencepost.report.hold_intervals import Grant
from fencepost.report.leaders import LeadershipPeriod, leaders
from fencepost.report.phrases import asked_and_answered, describe_fault, headline, lease_left
from fencepost.report.request_diagram import Diagram, diagram
from fencepost.run_folder import RunFolder
from fencepost.stored_results import AnyResults, finding_of, results_of
from fencepost.vocabulary import MEANING_OF_LATE_RENEWAL, MEANING_OF_OUTAGE, MEANING_WITHOUT_LEASE, MEANINGS

#: Limits that keep an explanation short. Calls and faults are never dropped to meet `STEPS_MAX`.
STEPS_MAX = 8
FAULTS_MAX = 3
LEADER_ROWS_MAX = 3

#: Stands in for an event index in the step that ends the first hold.
END_OF_FIRST = -2


class Kind(StrEnum):
    FAULT = "fault"
    LEADER = "leader"
    HELD = "held"
    CALL = "call"


@dataclass(frozen=True, slots=True)
class Step:
    """One step of an explanation.

    `time` is in ns since the run began; `what` is the main fact and `more` the rest of the sentence.
    """

    time: int
    what: str
    more: str = ""


@dataclass(frozen=True, slots=True)
class Bar:
    """An interval on the timeline.

    Its start is marked with the number of the explanation's step `step`, and its end with that of step `ends`.
    """

    kind: Kind
    start: int
    end: int
    words: str
    step: int | None = None
    ends: int | None = None


@dataclass(frozen=True, slots=True)
class Row:
    name: str
    bars: tuple[Bar, ...]
    where: str = ""


@dataclass(frozen=True, slots=True)
class Explanation:
    """A violation's explanation.

    `both` is the interval in which two clients held the lock, and `start` and `end` bound the timeline, all in ns.
    """

    claim: str
    headline: str
    steps: tuple[Step, ...]
    rows: tuple[Row, ...]
    start: int
    end: int
    both: tuple[int, int] | None = None
    meaning: Sequence[str] = ()
    #: The event indexes of the cited operations.
    cited: Sequence[int] = ()
    requests: Diagram | None = None
    #: Whether a step names a call that may have caused the violation.
    has_cause: bool = False
    logs: Sequence[node_logs.Excerpt] = ()

    @property
    def moments(self) -> list[int]:
        """The times of the steps, in ns."""
        return [step.time for step in self.steps]


@dataclass(slots=True)
class _ExplanationBuilder:
    """The working state for one explanation: the finding's calls and grants, and the steps collected so far."""

    key: str | None
    calls: list[Call]
    grants: dict[int, Grant]
    end: int
    clock_error: float
    timeline: Timeline
    cluster: Cluster
    #: Whether the history was recorded by the programs themselves, so `node` names a program rather than a server.
    self_recorded: bool = False
    cause: Call | None = None
    #: The grant that each renewal in `calls` extends, by the renewal's index.
    renewed: dict[int, Grant] = field(default_factory=dict)
    #: The renewal that succeeded after its lock was lost, and the time at which the lease before it had ended.
    late: tuple[Call, int] | None = None
    steps: list[tuple[Step, int]] = field(default_factory=list)
    #: The node that decided a call, by the call's index, where that need not be the node that its client was given.
    servers: Mapping[int, str | None] = field(default_factory=dict)

    def add_step(self, time: int, what: str, more: str = "", about: int = -1) -> None:
        """Add a step. `about` is the index of the event that starts the step's bar on the timeline."""
        self.steps.append((Step(time, what, more), about))


def rank(claim: str) -> int:
    """Return a claim's priority when choosing which violation to explain; lower comes first."""
    return catalog.rank(claim)


def _violations(results: AnyResults, claim: str | None) -> list[tuple[str, Finding]]:
    found = [
        (name, finding)
        for name, result in results_of(results).claims.items()
        for finding in sorted(result.findings, key=lambda finding: not finding.operations)
        if claim in (None, name) and finding.verdict is Verdict.INVALID
    ]
    return sorted(found, key=lambda violation: rank(violation[0]))


def violations(results: AnyResults, claim: str | None = None) -> list[tuple[str, Mapping[str, Any]]]:
    """Return the claim and finding of each violation, or of each one of `claim`, the most informative first.

    The findings are in the form that they have in `results.json`.
    """
    return [(name, finding.to_dict()) for name, finding in _violations(results, claim)]


def worst_first(results: AnyResults, claim: str | None = None) -> list[tuple[str, Finding]]:
    """Return the violations in the order in which a reader should see them: safety before availability."""
    return sorted(_violations(results, claim), key=lambda violation: severity.worst_first(violation[0]))


def in_reading_order(results: AnyResults, claim: str | None = None) -> list[tuple[str, Finding]]:
    """Return the violations that are worth explaining, and then the others as `worst_first` does."""
    found = [replace(finding, claim=name) for name, finding in worst_first(results, claim)]
    first = first_violations.select(found)
    return [(finding.claim, finding) for finding in (*first, *(other for other in found if other not in first))]


def first_violation(results: AnyResults, claim: str | None = None) -> tuple[str, Mapping[str, Any]] | None:
    """Return the claim and finding of the violation to explain first, or None if there is none."""
    return next(iter(violations(results, claim)), None)


def explain_finding(
    claim: str,
    finding: Finding | Mapping[str, Any],
    events: Sequence[Event],
    clock_error: Options | float = 0.0,
    wire: Sequence[Record] = (),
) -> Explanation:
    """Explain a finding, which may be given in the form that it has in `results.json`.

    `clock_error` is that of the check that found it or, so that the lock's promises count, all of that check's options.
    """
    finding = finding_of(finding, claim)
    options = clock_error if isinstance(clock_error, Options) else Options(clock_error)
    if options.promises is None and finding.data.get("endless"):
        options = replace(options, promises=Promises(lease="never", survives=EVERYTHING))
    return explain(claim, finding, HistoryView.of(events, options), wire)


def explain(claim: str, finding: Finding, view: HistoryView, wire: Sequence[Record]) -> Explanation:
    """Explain a finding of a history that has already been read."""
    cited = {operation.index for operation in finding.operations} | _origins(finding, view.calls)
    told = _explain_calls(claim, finding, view, wire, cited)
    if missing := missing_calls.of(claim, finding, set(told.cited), view):
        return _explain_calls(claim, finding, view, wire, cited | missing)
    return told


def with_logs(told: Explanation, folder: RunFolder, moments: Sequence[int] = ()) -> Explanation:
    """Return the explanation with what the nodes of the run in `folder` logged around its steps and `moments`."""
    faults = [(bar.start, bar.end) for row in told.rows for bar in row.bars if bar.kind is Kind.FAULT]
    return replace(told, logs=node_logs.around(folder, [*told.moments, *moments], faults))


def _explain_calls(
    claim: str, finding: Finding, view: HistoryView, wire: Sequence[Record], given: Collection[int]
) -> Explanation:
    """Explain a finding with the calls at the `given` indexes, their renewals and a likely cause."""
    calls, last, cited = view.calls, view.end, set(given)
    data = finding.data
    # The cited grants are copied, because the explanation adjusts their ends.
    grants = [replace(one) if one.index in cited else one for one in view.grants]
    history = History(view.events, view.operations, {})
    cluster = Cluster(history, view.options.promises, first_violations.shown_s(finding))
    scene = _ExplanationBuilder(
        finding.key,
        [call for call in calls if call.invoke.index in cited],
        {one.index: one for one in grants if one.index in cited},
        last,
        view.options.clock_error,
        view.timeline,
        cluster,
        claim == "alone",
    )
    scene.servers = _servers(
        cluster, cited | {call.index for grant in scene.grants.values() for call in grant.renewals}
    )
    if scene.self_recorded:  # what matters is how long the programs kept working
        for grant in scene.grants.values():
            grant.in_force_until = grant.believed
    if {"operations", "in_force_until_s"} <= data.keys():
        # A finding also cites grants that came before its two overlapping ones, or that were held beside them.
        scene.grants = dict(sorted(scene.grants.items(), key=lambda item: item[0] not in data["operations"][-2:]))
    _add_renewals(scene, finding, calls)
    cited |= scene.renewed.keys()
    both = _both(list(scene.grants.values())) if claim in _AT_ONCE else None
    if both is not None:
        # The second holder relied on the lock during the overlap, even if its own lease may have started long before.
        second = list(scene.grants.values())[1]
        second.in_force_until = max(second.in_force_until, both[1])
    _operations(scene, finding, both)
    cause = None if scene.late else _cause(claim, scene, both, calls, grants)
    if scene.late and both:  # the first client held the lock again only from its renewal on
        again = _ended(scene.late[0])
        both = (again, both[1]) if again < both[1] else None
    if cause is not None and cause.call.invoke.index not in cited:
        cited.add(cause.call.invoke.index)
        scene.calls.append(cause.call)
        scene.cause = cause.call
        scene.add_step(cause.time, cause.what, cause.more, cause.call.invoke.index)
    if claim == "available":
        _add_last_holder(scene)
    if "exited_s" in data:
        scene.add_step(round(data["exited_s"] * 1e9), f"{data.get('client') or data['node']} is found dead", ".")
    if claim == log_messages.CLAIM:
        scene.add_step(round(data["read_s"] * 1e9), f"{cluster.named(data['node'])} logs", f": {data['text']}")
    elif "read_s" in data:
        scene.add_step(round(data["read_s"] * 1e9), f"{' and '.join(data['nodes'])} report different states", ".")
    start, end = _frame(scene, both)
    if claim == log_messages.CLAIM:
        end = round(data["read_s"] * 1e9)
    if data.get("kind") == OUTAGE:
        start = cluster.lead_up_ns(start)
    faults = _nearest(plot_data.faults(view.timeline), start, end, end if both is None else both[0])
    reigns = [reign for reign in leaders(view.timeline, last) if reign.time <= end and reign.end >= start]
    operations = [call for call in view.operations if call.index in cited]
    _date_answers(scene, operations)
    for position, fault in enumerate(faults[:FAULTS_MAX]):
        _fault_steps(scene, fault, operations, end, -10 - position)
    for place, reign in enumerate(reigns):
        rivals = [other.node for other in reigns if other.term == reign.term is not None]
        if len(rivals) > 1 and rivals[0] == reign.node:
            scene.add_step(
                reign.time,
                f"{', '.join(rivals[:-1])} and {rivals[-1]} lead at once",
                ", in the same term.",
                -100 - place,
            )
        elif len(rivals) < 2 and reign.time > start:
            scene.add_step(
                _leads_from(scene, reign, operations), f"{cluster.named(reign.node)} leads", ".", -100 - place
            )
    steps = _chosen_steps(scene.steps)
    numbers = {about: number for number, (_, about) in enumerate(steps, 1) if about != -1}
    rows = [
        *_fault_rows(faults, last, numbers),
        *_leader_rows(reigns, numbers),
        *_client_rows(scene, numbers),
    ]
    margin = max((end - start) // 12, 1_000_000)
    drawn = diagram(replace(finding, data={**data, "renewals": list(scene.renewed)}), view, wire) if wire else None
    return Explanation(
        claim,
        unseen_syncs.with_caveat(
            headline(claim, finding, view.timeline, None if both is None else both[1] - both[0]), finding
        ),
        tuple(step for step, _ in steps),
        tuple(rows),
        max(0, start - margin),
        min(max(last, end), end + margin),
        both,
        _meaning(claim, data),
        sorted(cited),
        drawn if drawn and drawn.has_requests else None,
        has_cause=cause is not None or scene.late is not None,
    )


def _leads_from(scene: _ExplanationBuilder, reign: LeadershipPeriod, calls: Sequence[Operation]) -> int:
    """Return when (ns) a node was first known to lead. It may have granted a lock before the monitor saw that."""
    cluster, times = scene.cluster, [reign.time]
    for call in calls:
        is_unseen = 0 <= reign.time - call.last_time <= PROBE_NS and cluster.leader_at(call.end) != reign.node
        is_own = scene.servers.get(call.index, call.node) == reign.node
        if is_unseen and is_own and call.outcome == "ok" and cluster.possible_servers(call) == {reign.node}:
            times.append(call.last_time - 1)
    return min(times)


def _date_answers(scene: _ExplanationBuilder, calls: Sequence[Operation]) -> None:
    """Move the step of each reply that was under way when its node went down to before that fault."""
    cluster = scene.cluster
    sent_ns = {
        call.index: story_steps.sent_ns(call, scene.servers.get(call.index, call.node), cluster, calls)
        for call in calls
    }
    for place, (step, about) in enumerate(scene.steps):
        if sent_ns.get(about, step.time) < step.time:
            more = f"{step.more} The reply arrives at {step.time / 1e9:.3f} s."
            scene.steps[place] = Step(sent_ns[about], step.what, more), about


def _fault_steps(
    scene: _ExplanationBuilder, shown: plot_data.Fault, calls: Sequence[Operation], end: int, about: int
) -> None:
    """Add a fault's start, and its end if that came before the time `end` (ns). See `story_steps` for their order."""
    cluster = scene.cluster
    what = shown.cut_off or describe_fault(shown.kind, shown.targets, shown.shape).rstrip(".")
    start, healed = shown.start, shown.healed
    if (fault := next((fault for fault in cluster.faults if fault.id == shown.id), None)) is not None:
        start = cluster.onset_ns(fault, calls)
        healed = None if fault.healing_s is None else round(fault.healing_s * 1e9)
        if shifts_clock(fault) or any(cluster.named(node) != node for node in fault.targets):
            what = _as_sentence(wording.happening(fault, cluster))
        if healed is not None and healed <= end and (cluster.down([fault]) or shifts_clock(fault)):
            scene.add_step(start, what, ".", about)
            scene.add_step(healed, _as_sentence(wording.ending(fault, cluster)), ".")
            return
    until = "" if healed is None or healed > end else f", until {healed / 1e9:.3f} s"
    scene.add_step(start, what, f"{until}.", about)


def _as_sentence(clause: str) -> str:
    """Return a clause with a capital, unless it begins with a node's name."""
    return f"T{clause[1:]}" if clause.startswith("the ") else clause


def _nearest(faults: Sequence[plot_data.Fault], start: int, end: int, moment: int) -> list[plot_data.Fault]:
    """Return the faults between `start` and `end`. The first `FAULTS_MAX` are those nearest before `moment`."""
    faults = [one for one in faults if one.state != "skipped"]
    within = [one for one in faults if one.start <= end and (one.healed is None or one.healed >= start)]

    def distance(fault: plot_data.Fault) -> tuple[bool, int]:
        if fault.start > moment:
            return True, fault.start - moment
        return False, 0 if fault.covers(moment) else moment - (fault.healed or 0)

    shown = sorted(within, key=distance)[:FAULTS_MAX]
    return sorted(within, key=lambda one: one not in shown)


def _servers(cluster: Cluster, indexes: Collection[int]) -> dict[int, str | None]:
    """Return the node that decided each of these calls, if the clients chose their own nodes; else nothing."""
    if cluster.pinned or len(cluster.nodes) < 2 or not (cluster.timeline.leaders or cluster.roams):
        return {}
    calls = [call for call in cluster.history.operations if call.index in indexes]
    if cluster.roams:
        return {call.index: cluster.server(call) for call in calls}
    # The client may have turned to the leader, or its own node may have answered by itself.
    return {call.index: None for call in calls if cluster.server(call) not in (None, call.node)}


def _add_renewals(scene: _ExplanationBuilder, finding: Finding, calls: Sequence[Call]) -> None:
    """Add the renewals that kept each cited grant in force until the last one was seen, or confirmed it after that."""
    named = {one.index for one in finding.operations if one.f in ("acquire", "inspect")}
    acquires = [call for call in scene.calls if call.invoke.index in named]
    seen = max((call.completion.index for call in acquires if call.completion is not None), default=-1)
    cited = {call.invoke.index for call in scene.calls}
    for grant in scene.grants.values():
        if grant.lease is not None and grant.renewals and not scene.self_recorded:
            before, after = renewals.around(grant.renewals, seen)
            # The last holder's later renewals add nothing: its grant is the violation.
            needed = [before, after if grant.start < max(map(_ended, acquires), default=0) else None]
            needed += [one for one in grant.renewals if one.index in cited and one.outcome == "ok"]
            scene.renewed |= {one.index: grant for one in needed if one is not None}
    scene.calls += [call for call in calls if call.invoke.index in scene.renewed and call.invoke.index not in cited]
    for call in scene.calls:
        if call.invoke.index == finding.data.get("late_renewal"):
            scene.late = call, round(finding.data["lease_ended_s"] * 1e9)


def _ended(call: Call) -> int:
    """Return the time in ns of a call's reply, or of its invocation if it got none."""
    return call.invoke.time if call.completion is None else call.completion.time


def _renewal_step(scene: _ExplanationBuilder, call: Call, grant: Grant) -> None:
    """Add the step of a successful renewal: the node that confirmed it, and what was wrong at that moment."""
    time, lease_ms = _ended(call), call.asked("lease_ms")
    reply = call.completion or call.invoke
    node = scene.servers.get(call.invoke.index, reply.node or call.invoke.node)
    late = scene.late is not None and call is scene.late[0]
    what = f"Client {call.client} renews {grant.key}{' after losing it' * late}"
    more = "" if lease_ms is None else f", for {_seconds(lease_ms * 1_000_000)}"
    more += f", and {scene.cluster.named(node)} confirms it" if node else ", and the renewal succeeds"
    if node and isolation.was_cut_off(node, call.invoke.index, reply.index, scene.timeline):
        more += " while it is cut off"
    rivals = [one for one in scene.grants.values() if one.key == grant.key and grant.start < one.start < time]
    taken = f" Client {rivals[-1].client} has been granted the lock by now." if rivals and not late else ""
    scene.add_step(time, what, f"{more}.{taken}", call.invoke.index)


def _meaning(claim: str, data: Mapping[str, Any]) -> Sequence[str]:
    if "late_renewal" in data:
        return MEANING_OF_LATE_RENEWAL
    if data.get("kind") == OUTAGE:
        return MEANING_OF_OUTAGE
    if data.get("stale_token"):  # the holders never met
        return MEANINGS["fencing"]
    return MEANING_WITHOUT_LEASE if data.get("endless") and claim == "mutual-exclusion" else MEANINGS.get(claim, ())


def _origins(finding: Finding, calls: Sequence[Call]) -> set[int]:
    """Return the indexes of the acquires that got the tokens which the finding's operations use."""
    operations = finding.operations
    named = {(operation.key, operation.token) for operation in operations}
    got = {(operation.key, operation.token) for operation in operations if operation.f == "acquire"}
    last = max((operation.index for operation in operations), default=-1)
    return {
        call.invoke.index
        for call in calls
        if call.invoke.f == "acquire"
        and call.invoke.index < last
        and (token := call.answered("token")) is not None
        and (call.invoke.key, token) in named - got
    }


#: Claims that are violated when two clients hold one lock.
_AT_ONCE = frozenset({"alone", "mutual-exclusion", "read-write", "fencing", "linearizable"})


def _both(grants: Sequence[Grant]) -> tuple[int, int] | None:
    """Return the interval in which the first two grants overlap on one key, or None."""
    if len(grants) < 2 or len({grant.key for grant in grants[:2]}) > 1:
        return None
    one, other = sorted(grants[:2], key=lambda grant: grant.start)
    until = min(one.in_force_until, max(other.in_force_until, other.believed))
    return (other.start, until) if until > other.start else None


def _operations(scene: _ExplanationBuilder, finding: Finding, both: tuple[int, int] | None) -> None:
    roles = {operation.index: operation.role for operation in finding.operations}
    earlier: Grant | None = None
    for call in sorted(scene.calls, key=_ended):
        if call.invoke.index in scene.renewed:
            _renewal_step(scene, call, scene.renewed[call.invoke.index])
            continue
        grant = scene.grants.get(call.invoke.index)
        client = f"Client {call.client}"
        if grant is None:
            # Without a reply, only the call's start is known.
            time = call.invoke.time if call.completion is None or call.ending is Ending.INFO else call.completion.time
            what = f"{client} {asked_and_answered(call)}"
            scene.add_step(time, what, _role(roles, call), call.invoke.index)
            continue
        lease = "" if grant.lease is None else f", for {_seconds(grant.lease)}"
        where = ""
        if node := scene.servers.get(grant.index, grant.node):
            where = f" ({node})" if scene.self_recorded else f" from {scene.cluster.named(node)}"
        again = both is not None and earlier is not None and not scene.late and grant.start <= both[0]
        number = f" It is token {grant.token}." if grant.fenced else ""
        still = ""
        if again and both is not None and earlier is not None and grant.start == both[0]:
            still = f" Client {earlier.client} still holds it{lease_left(finding)}."
        scene.add_step(
            grant.start,
            f"{client} gets {grant.key}{' as well' if again else ''}",
            f"{where}{lease}.{number}{still}",
            grant.index,
        )
        if earlier is None and grant in list(scene.grants.values())[:2]:
            earlier = grant
    if scene.late is not None:
        scene.add_step(scene.late[1], f"Client {scene.late[0].client}'s lease expires", ".", END_OF_FIRST)
        return
    if both is None or earlier is None or earlier.in_force_until > both[1]:
        return
    if scene.self_recorded or earlier.lease is not None or (earlier.released and earlier.in_force_until < scene.end):
        renewal = renewals.around(earlier.renewals, OPEN).before
        since, last = (earlier.invoked, earlier.lease) if renewal is None else (renewal.invoke.time, renewal.lease_ns)
        whole = None if last is None or earlier.lease is None else since + int(last * (1 - scene.clock_error))
        released = scene.self_recorded or whole is None or earlier.in_force_until < whole
        client = f"Client {earlier.client}"
        over = f"{client} releases {earlier.key}" if released else f"{client}'s lease expires"
        if released and not (scene.self_recorded or earlier.released):
            over = f"{client} no longer relies on {earlier.key}"
        scene.add_step(both[1], over, ".", END_OF_FIRST)


def _cause(
    claim: str, scene: _ExplanationBuilder, both: tuple[int, int] | None, calls: Sequence[Call], grants: Sequence[Grant]
) -> suspect_slow_calls.Cause | None:
    if both is not None:
        first, second = sorted([*scene.grants.values()][:2], key=lambda grant: grant.start)
        return suspect_slow_calls.of_two_holders(first, second, calls, grants)
    if claim == "available" and scene.calls:
        return suspect_slow_calls.of_a_lock_without_holder(scene.calls[-1], calls)
    return None


def _add_last_holder(scene: _ExplanationBuilder) -> None:
    """Add the step in which the last holder released the lock, which shows that it was free."""
    last = min(scene.grants.values(), key=lambda grant: grant.start, default=None)
    if last is not None and last.released == "ok":
        scene.add_step(last.believed, f"Client {last.client} releases {last.key}", ".", END_OF_FIRST)


def _role(roles: Mapping[int, str], call: Call) -> str:
    """Return the end of a step's sentence: the operation's role in the violation, if any, and a full stop."""
    role = roles.get(call.invoke.index, "")
    return f" ({role})." if role else "."


def _seconds(ns: int) -> str:
    return f"{ns / 1e9:.3f}".rstrip("0").rstrip(".") + " s"


def _frame(scene: _ExplanationBuilder, both: tuple[int, int] | None) -> tuple[int, int]:
    """Return the time range, in ns, that covers the finding's calls and the overlap of its holders."""
    times = [call.invoke.time for call in scene.calls]
    times += [call.completion.time for call in scene.calls if call.completion is not None]
    times += [] if both is None else list(both)
    return min(times, default=0), max(times, default=scene.end)


def _chosen_steps(steps: list[tuple[Step, int]]) -> list[tuple[Step, int]]:
    """Return the steps in time order, without the last leader steps if there are more than `STEPS_MAX`."""
    ordered = sorted(steps, key=lambda pair: pair[0].time)
    leading = [pair for pair in ordered if pair[1] <= -100]
    dropped = leading[max(0, len(leading) - (len(ordered) - STEPS_MAX)) :]
    return [pair for pair in ordered if pair not in dropped]


def _fault_rows(faults: Sequence[plot_data.Fault], last: int, numbers: Mapping[int, int]) -> list[Row]:
    rows = []
    for position, fault in enumerate(faults[:FAULTS_MAX]):
        text = fault.cut_off or describe_fault(fault.kind, fault.targets, fault.shape).rstrip(".")
        end = last if fault.healed is None else fault.healed
        bar = Bar(Kind.FAULT, fault.start, end, text, numbers.get(-10 - position))
        rows.append(Row("fault", (bar,)))
    if len(faults) > FAULTS_MAX:
        rest = faults[FAULTS_MAX:]
        ends = max(last if fault.healed is None else fault.healed for fault in rest)
        text = f"and {len(rest)} more: {', '.join(sorted({fault.kind for fault in rest}))}"
        rows.append(Row("fault", (Bar(Kind.FAULT, min(fault.start for fault in rest), ends, text),)))
    return rows


def _leader_rows(reigns: Sequence[LeadershipPeriod], numbers: Mapping[int, int]) -> list[Row]:
    rows: dict[int, list[Bar]] = {}
    for place, reign in enumerate(reigns):
        text = reign.node if reign.term is None else f"{reign.node}, term {reign.term}"
        rows.setdefault(reign.row, []).append(Bar(Kind.LEADER, reign.time, reign.end, text, numbers.get(-100 - place)))
    chosen = sorted(rows)[:LEADER_ROWS_MAX]
    return [Row("leader" if not position else "other leader", tuple(rows[row])) for position, row in enumerate(chosen)]


def _begins(scene: _ExplanationBuilder, call: Call) -> int:
    """Return the time in ns at which a call's bar starts: when it got its grant, or else when it was invoked."""
    grant = scene.grants.get(call.invoke.index)
    return call.invoke.time if grant is None else grant.start


def _client_rows(scene: _ExplanationBuilder, numbers: Mapping[int, int]) -> list[Row]:
    rows: dict[tuple[int | str, bool], list[Bar]] = {}
    where: dict[int | str, str] = {}
    drawn: list[Grant] = []
    first = next(iter(scene.grants.values()), None)
    # The client that asked first may have got the lock last.
    for call in sorted(scene.calls, key=lambda call: _begins(scene, call)):
        invoke = call.invoke
        node = invoke.node or (call.completion.node if call.completion is not None else None)
        node = None if invoke.index in scene.servers else node
        where.setdefault(call.client, f"{'' if scene.self_recorded else 'at '}{node}" if node else "")
        grant, step = scene.grants.get(invoke.index), numbers.get(invoke.index)
        if grant is not None:
            token = f", token {grant.token}" if grant.fenced else ""
            too = any(other.key == grant.key and other.start <= grant.start < other.in_force_until for other in drawn)
            text = f"holds {grant.key}{' too' * too}{token}"
            lost = scene.late is not None and scene.renewed.get(scene.late[0].invoke.index) is grant
            end = max(scene.late[1] if scene.late and lost else grant.in_force_until, grant.start)
            bar = Bar(Kind.HELD, grant.start, end, text, step, numbers.get(END_OF_FIRST) if grant is first else None)
            drawn.append(replace(grant, in_force_until=end))
        elif scene.late is not None and call is scene.late[0] and invoke.index in scene.renewed:
            end = max(scene.renewed[invoke.index].in_force_until, _ended(call))
            bar = Bar(Kind.HELD, _ended(call), end, f"renews {invoke.key}, and holds it again", step)
        elif invoke.index in scene.renewed:
            bar = Bar(Kind.CALL, invoke.time, _ended(call), "renews", step)
        else:
            end = scene.end if call.completion is None else call.completion.time
            bar = Bar(Kind.CALL, invoke.time, end, asked_and_answered(call), step)
        # A late releaser often reacquires at once. In one row, one bar's label would hide the other's.
        apart = call is scene.cause or (bar.kind is Kind.CALL and invoke.index in scene.renewed)
        rows.setdefault((call.client, apart), []).append(bar)
    order = list(rows)
    renewers = {call.client for call in scene.calls if call.invoke.index in scene.renewed}
    for client in (one for one, apart in rows if apart and one in renewers and (one, False) in rows):
        # Renewals go above the hold, because the overlap's label is drawn below it
        order.remove((client, True))
        order.insert(order.index((client, False)), (client, True))
    return [Row(f"client {client}", tuple(rows[client, apart]), where[client]) for client, apart in order]
