"""Chooses the period and the calls that a violation is about, and merges their facts."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec.structs import replace

from checker import Finding, History, Promises
from checker.history import Operation
from cluster.wire.log import Record
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.clusters.incident import is_grant
from fencepost.results.diagnosis.facts import calls, nodes, outage, witness
from fencepost.results.diagnosis.facts.fact import Fact, invocations
from fencepost.results.diagnosis.facts.requests import Requests
from fencepost.results.diagnosis.first_violations import shown_at


def of_violation(
    finding: Finding,
    cluster: Cluster,
    wire: Sequence[Record] = (),
    diagnosis: Diagnosis | None = None,
    suspects: Collection[int] = (),
) -> list[Fact]:
    """Return the facts of a violation in the order of their times.

    `suspects` are the history indexes of further calls that must be shown, beside those of the finding and diagnosis.
    """
    history = cluster.history
    if not history.events:
        return []
    decisive = _decisive(finding, cluster, {*suspects, *(diagnosis.calls if diagnosis else ())})
    shown = shown_at(finding, history.events)
    if not decisive and finding.key is not None:  # only the nodes' own log shows what went wrong on this lock
        decisive = [call for call in history.by_key.get(finding.key, ()) if is_grant(call) and call.end <= shown][-1:]
    end = max([shown, *(calls.position(call) for call in decisive)])
    is_outage = outage.is_outage(finding, decisive)
    is_of_one_lock = len({call.key for call in decisive}) == 1 and finding.key is not None
    on_lock = calls.on_locks(decisive, cluster, end) if is_of_one_lock or not is_outage else []
    start = min((call.index for call in decisive), default=(finding.details.between or [end - 1])[0])
    last = max(decisive, key=calls.position, default=None)
    if last is not None and on_lock:
        bystanders = calls.on_other_locks(on_lock, cluster, end)
        on_lock = calls.in_order([*on_lock, *bystanders, *calls.since_last_answer(last, cluster)], end)

    found = nodes.faults_and_leaders(cluster, start, end, decisive, on_lock)
    if last is not None:
        found += calls.holders(last, on_lock, cluster)
    found += calls.facts(on_lock, decisive, cluster, Requests(wire, cluster), end, [fact.time for fact in found])
    if is_outage and (cluster.size > 1 or not on_lock):
        listed = set(invocations(on_lock))
        found += (fact for fact in outage.facts(decisive, cluster, end) if not listed.issuperset(fact.events))
    found += witness.facts(finding, cluster, start)
    found += nodes.reports(finding, cluster, start, end, diagnosis.node if diagnosis else None)
    return sorted(found, key=lambda fact: fact.time)


def stored_in(
    diagnosis: Diagnosis | None, finding: Finding, history: History, promises: Promises | None
) -> Diagnosis | None:
    """Return a diagnosis with its facts, for a reader who has a test's result but not its runs."""
    if diagnosis is None:
        return None
    found = of_violation(finding, Cluster.at(finding, history, promises), diagnosis=diagnosis)
    return replace(diagnosis, seen=tuple((fact.time, fact.text) for fact in found))


def _decisive(finding: Finding, cluster: Cluster, others: set[int]) -> list[Operation]:
    cited = (call.index for call in finding.operations)
    indexes = {*cited, *finding.details.renewals, finding.details.late_renewal, *others}
    proof = finding.details.witness.events
    operations = cluster.history.operations
    return [call for call in operations if call.index in indexes or (call.index in proof and call.key == finding.key)]
