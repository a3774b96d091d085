"""Lists the calls with which Fencepost asked the cluster whether a grant or its session was still alive."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from checker import Finding
from checker.witness_calls import Answer, Call, calls_in
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.facts.fact import Fact, repeats

_RESULTS = {Answer.OK: "succeeded", Answer.REFUSED: "refused", Answer.ERROR: "outcome unknown"}


def facts(finding: Finding, cluster: Cluster, start: int) -> Iterator[Fact]:
    """Yield the witness's calls of the proof, and its other acquires of the violation's lock from a position on."""
    proof = finding.details.witness.events
    lines: defaultdict[tuple[object, ...], list[Call]] = defaultdict(list)
    for call in calls_in(cluster.history.events[start : max(proof, default=0) + 1]):
        if call.position in proof or (call.f, call.key) == ("acquire", finding.key):
            stage = sum(position < call.position for position in proof)
            lines[stage, call.f, call.key, call.owner, call.answer].append(call)
    for calls in lines.values():
        first = calls[0]
        who = "a witness" if first.owner is None else f"client {first.owner.client}"
        if (nodes := {cluster.named(call.node) for call in calls if call.node}) and not cluster.roams:
            who += f" of {wording.listed(nodes)}"
        lock = "the lock" if first.key == finding.key else "the holder's older lock"
        text = f"{who} {first.f}s {lock}: {_RESULTS[first.answer]}{repeats(len(calls), calls[-1].ended)}"
        yield Fact(first.ended, text, tuple(call.position for call in calls))
