"""Gives each violation of a run its signature.

Every violation counts, not only a run's first one or its first claim: otherwise a known bug would hide a new one that
occurs later in the same run. Two kinds are *repeats*, which count towards an existing finding but never start one:

1. A violation that cites an operation which a violation of a higher-ranked claim of the same severity cites too. A lock
   that is granted twice is also not linearizable, and that is one event. So is a disagreement of the nodes in a run
   whose clients saw a safety violation: it is that violation as seen from inside. And so is the exit of a node
   that has stopped at such a disagreement, and a stopped node's failure to recover.
2. A violation that the same run also shows before any fault, unless a fault was aimed at a request. The run shows that
   it needs no fault, and each fault that happened to be active would otherwise get a finding of its own.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from checker import Fault, Finding
from checker.claims import asserted, log_messages, node_exits, recovery
from checker.history import Event
from checker.severity import severity_of
from checker.timeline import Timeline
from fencepost.basics import vocabulary
from fencepost.results.bugs import expectations, former_ids, own_steps
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.bug_marks import of_log_message
from fencepost.results.bugs.signature import NO_FAULT, Signature
from fencepost.results.entries import explanation
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.stored_results import results_of
from workloads.spec import Step

DURING, AFTER, LEADER_CHANGE = "during a fault", "after a fault", "leader change"
#: The claim that is judged by the nodes' logs.
_INSIDE = "agreement"
#: A node's own record of a broken invariant, whose released form is plain text.
_OWN_FAILURE = re.compile(r"broken invariant: (\S+) failed")


def of_run(
    results: Mapping[str, Any], events: Sequence[Event], system: str, library: str, steps: Sequence[Step] = ()
) -> list[Bug]:
    """Return the violations in a run's `results.json`, the most informative first.

    `events` is its history, and `steps` are those of its story.
    """
    timeline = Timeline.of(events)
    whole_run = former_ids.of_whole_run(results, system, library)
    found: list[Bug] = []
    # A cause must precede its consequences.
    for claim, evidence in sorted(
        explanation.violations(results_of(results)), key=lambda pair: pair[0] == recovery.CLAIM
    ):
        own = Signature.of_violation(claim, evidence, system, library)
        gist = evidence.headline.partition("; ")[0]
        sentence = vocabulary.plain(f"{vocabulary.bug(claim)}: {gist}")
        entry = BugEntry(claim, vocabulary.capitalized(sentence))
        if claim == log_messages.CLAIM:  # one message is one bug, under any faults
            signature = replace(own, faults=(), situation="a node's log")
            found.append(Bug(entry, signature, evidence=evidence, marks=(of_log_message(own.kind),)))
            continue
        call, request = _targeted(evidence, timeline, events)
        signature = replace(own, situation=_situation(own, evidence, timeline), call=call, request=request)
        former, run = former_ids.of_violation(own, whole_run)
        former = (*former, *former_ids.with_masked_names([signature]))
        if claim == asserted.CLAIM:  # one expectation is one bug, under any faults
            by_name, by_content = _expectation(own, results, evidence, steps)
            signature, former = by_content, (by_name, signature, *former)
        entry = replace(entry, when=", ".join((signature.situation, *signature.faults)))
        follows = next((one.follows or one.claim for one in found if _explains(one, claim, evidence)), None)
        found.append(Bug(entry, signature, former, evidence, follows is not None, follows, run))
    faultless = {one.signature for one in found if one.signature.situation == NO_FAULT}

    def needs_no_fault(signature: Signature) -> bool:
        return signature not in faultless and replace(signature, faults=(), situation=NO_FAULT) in faultless

    return [replace(one, repeat=True) if needs_no_fault(one.signature) else one for one in found]


def consequences(results: Mapping[str, Any], events: Sequence[Event]) -> dict[str, str]:
    """Return each claim that a run violated only as a consequence, with the claim of the cause."""
    violations = of_run(results, events, "", "")
    causes = {violation.claim for violation in violations if violation.follows is None}
    return {effect.claim: effect.follows for effect in violations if effect.follows and effect.claim not in causes}


def _expectation(
    own: Signature, results: Mapping[str, Any], evidence: Finding, steps: Sequence[Step]
) -> tuple[Signature, Signature]:
    """Return the signatures of a failed `expect`: by its step's name, as in earlier releases, and by its content."""
    name = str(evidence.data.get("step"))
    story = (results.get("run") or {}).get("scenario", "a story")
    by_name = replace(own, faults=(), situation=f"{own_steps.phrase(name)} of {story}")
    content = expectations.by_name(steps).get(name)
    return by_name, replace(by_name, situation=expectations.situation(content, story)) if content else by_name


def _explains(earlier: Bug, claim: str, evidence: Finding) -> bool:
    other = earlier.signature.claim
    if other != claim and (node := _stopped_node(earlier)) and _is_death_of(node, evidence):
        return True
    alike = other != claim and severity_of(other) is severity_of(claim)
    return alike and (claim == _INSIDE or not cited(earlier.evidence).isdisjoint(cited(evidence)))


def _stopped_node(violation: Bug) -> str | None:
    if violation.claim == node_exits.CLAIM:
        return violation.evidence.data.get("node")
    failure = _OWN_FAILURE.match(violation.evidence.message)
    return failure[1] if failure else None


def _is_death_of(node: str, violation: Finding) -> bool:
    if violation.claim == node_exits.CLAIM:
        return violation.data.get("node") == node
    return violation.data.get("kind") == recovery.NOT_READY and violation.message.startswith(f"node {node} did not")


def cited(evidence: Finding) -> set[int]:
    """Return the history indexes of a violation's calls."""
    return {operation.index for operation in evidence.operations}


def _situation(own: Signature, evidence: Finding, timeline: Timeline) -> str:
    """Return how the faults relate to a violation. One that cites no operation is taken to span the whole run."""
    calls = cited(evidence)
    end = max((call.end or call.index for call in evidence.operations), default=float("inf"))
    if not own.faults and not any(fault.took_effect and fault.start <= end for fault in timeline.faults):
        return NO_FAULT
    if calls and any(min(calls) <= after.index <= end for _, after in timeline.leader_changes()):
        return LEADER_CHANGE
    return DURING if own.faults else AFTER


def _targeted(evidence: Finding, timeline: Timeline, events: Sequence[Event]) -> tuple[str, str]:
    """Return the calls and the requests that the faults which were active during a violation intercepted."""
    calls, requests = set(), set()
    for fault in evidence.faults:
        if fault.took_effect and (label := timeline.details.get(fault.id, {}).get("request")):
            requests.add(str(label))
            calls |= _open_calls(fault, timeline, events)
    return " and ".join(sorted(calls)), " and ".join(sorted(requests))


def _open_calls(fault: Fault, timeline: Timeline, events: Sequence[Event]) -> set[str]:
    """Return the calls that the fault's target clients were making when it took effect."""
    pending: dict[int, str] = {}
    for event in events:
        if isinstance(event.process, int):
            if event.type != "invoke":
                pending.pop(event.process, None)
            elif f"client-{timeline.client(event.process)}" in fault.targets:
                pending[event.process] = event.f
        elif (value := event.value or {}).get("fault") == fault.id and value.get("action") == "injected":
            return set(pending.values())
    return set()
