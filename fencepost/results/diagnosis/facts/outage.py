"""Counts which calls failed during an outage and which still worked, on all locks and by node."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence

from checker import Finding
from checker.claims import asserted, availability, progress, recovery
from checker.error_reasons import Reason
from checker.history import Operation
from checker.operations import confirms_hold
from cluster.plurals import counted
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.clusters.incident import is_failure
from fencepost.results.diagnosis.facts import call_words
from fencepost.results.diagnosis.facts.calls import position
from fencepost.results.diagnosis.facts.fact import Fact, clock, invocations

_FAILED = "failed"


def is_outage(finding: Finding, decisive: Sequence[Operation]) -> bool:
    """Return whether a violation is about calls that got no answer, and not about a wrong one."""
    if finding.claim in (progress.CLAIM, recovery.CLAIM):
        return True
    if finding.claim == availability.CLAIM and finding.key is None:
        return True
    return finding.claim in (availability.CLAIM, asserted.CLAIM) and any(map(is_failure, decisive[-1:]))


def facts(decisive: Sequence[Operation], cluster: Cluster, end: int) -> Iterator[Fact]:
    """Yield a line for each kind of call and outcome, from the first failure, or else the last fault, up to `end`."""
    last_fault = max((fault.start for fault in cluster.between(0, end)), default=0)
    start = min((call.index for call in filter(is_failure, decisive)), default=last_fault)
    kinds: defaultdict[tuple[str, str], list[Operation]] = defaultdict(list)
    for call in cluster.history.operations:
        if start <= call.index and position(call) <= end and call.reason is not Reason.STAGED:
            kinds[call.f, _outcome(call)].append(call)
    for (f, outcome), calls in kinds.items():
        last = max(calls, key=position)
        text = f"until {clock(last.last_time)}, on any lock: {counted(len(calls), wording.noun(f))} {outcome}"
        nodes = Counter(filter(None, map(cluster.contact, calls)))
        route = "through" if cluster.pinned else "by clients of"
        text += "".join(f", {count} {route} {cluster.named(node)}" for node, count in sorted(nodes.items()))
        if outcome == _FAILED:
            text += f"; the last: {call_words.error(last)}"
        yield Fact(calls[0].invoke.time, text, invocations(calls))


def _outcome(call: Operation) -> str:
    if is_failure(call):
        return _FAILED
    if call.reason in (Reason.GAVE_UP, Reason.TIMEOUT):  # a waiter may have had refusals, or only errors
        return "gave up"
    return "succeeded" if call.outcome == "ok" or confirms_hold(call) else "refused"
