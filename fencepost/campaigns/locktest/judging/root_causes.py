"""Gives each violation in a run of a case its cause, from the evidence of that run and of its traces.

A cause is what a signature names, so accepting one failure never accepts another. Only the display merges causes.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import groupby, islice

from checker import Finding
from checker.claims import availability, client_exits, log_messages, mutual_exclusion, node_exits
from checker.explain.finding_messages import FINDINGS_MAX
from checker.service.outages import HELD_IN_PLACE, OUTAGE
from checker.severity import is_safety
from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT, PAUSED, SEQUENCES, USAGE
from fencepost.campaigns.locktest.cases.case_scenario import Cause, Suspect, Symptom
from fencepost.campaigns.locktest.cases.client_fault_cases import CLOCK_JUMP, DISCONNECTED
from fencepost.campaigns.locktest.cases.contention_cases import CONTENTION
from fencepost.campaigns.locktest.judging import symptoms
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.results.diagnosis import first_violations
from fencepost.results.diagnosis.blame import Blame
from nemesis.kinds import CLIENT_KILL
from workloads.script_thread_mapping import STEP

CLIENT_EXIT = "a client exited"
KEEPS_FAILING = "{} keeps failing"
NO_PANIC = "without a message"
#: The circumstances of a safety violation in a search, and of a violation that precedes the fault of a cluster case.
BEFORE_ANY_FAULT, AFTER_A_FAULT, BEFORE_THE_FAULT = "before any fault", "after a fault", "before the fault"
#: The cases of these rows are variations of one event.
_ALIKE = {PAUSED: DISCONNECTED, DISCONNECTED: DISCONNECTED, CLOCK_JUMP: CLOCK_JUMP}


def causes_of(attempt: Attempt) -> dict[Cause, Finding]:
    """Return the causes of a run's violations that its case does not waive, the worst first, each with a finding."""
    causes: dict[Cause, Finding] = {}
    findings = sorted(_first_few(attempt), key=_roots_first)
    recurring = _recurring(attempt)
    for place, finding in enumerate(findings):
        if not any(_follows(finding, one) for one in findings[:place]):
            causes.setdefault(_inherited(attempt, finding, recurring) or _cause(attempt, finding), finding)
        # A full list of findings may hide more, on any key. That of `mutual-exclusion` has room for each further key.
        keys = [one.key for one in findings[: place + 1] if one.claim == finding.claim]
        listed = set(keys) if finding.claim == mutual_exclusion.CLAIM else keys
        if attempt.case.cause_of is not None and len(listed) >= FINDINGS_MAX and finding.claim != log_messages.CLAIM:
            causes.setdefault(attempt.case.cause_of(finding.claim, None), finding)
    return causes


def _roots_first(finding: Finding) -> tuple[bool, ...]:
    """A node's exit explains why the service does not answer, and a stall why a key's calls fail, not the reverse."""
    return not is_safety(finding.claim), finding.claim != node_exits.CLAIM, not finding.data.get(HELD_IN_PLACE)


def _first_few(attempt: Attempt) -> Iterator[Finding]:
    """Yield the first violations of each claim. A later one may follow from a violation that is not listed."""
    for claim, violations in groupby(attempt.violations, lambda finding: finding.claim):
        limit = None if claim == log_messages.CLAIM else FINDINGS_MAX
        yield from first_violations.in_order(islice(violations, limit))


def symptoms_of(attempt: Attempt, causes: Mapping[Cause, Finding]) -> Iterator[tuple[Symptom, Cause]]:
    """Yield the symptom of each of a run's violations, with the one of its `causes` that it has or follows from."""
    for finding in attempt.violations:
        roots = [cause for cause, first in causes.items() if first is finding or _follows(finding, first)]
        yield symptom_of(attempt, finding), roots[0] if roots else _cause(attempt, finding)


def symptom_of(attempt: Attempt, finding: Finding) -> Symptom:
    kind = finding.data.get("kind")
    if not (cited := blame_of(attempt, finding).cited):
        return Symptom(finding.claim, kind, None, None)
    return Symptom(finding.claim, kind, cited[-1].f, cited[-1].value.get(STEP))


def _recurring(attempt: Attempt) -> dict[Symptom, Cause]:
    """Return the symptoms of a case's traces that its run shows again, at the same step."""
    if not attempt.case.inherited:
        return {}
    shown = {symptom_of(attempt, finding) for finding in attempt.violations}
    return {symptom: cause for symptom, cause in attempt.case.inherited if symptom.step and symptom in shown}


def _inherited(attempt: Attempt, finding: Finding, recurring: Mapping[Symptom, Cause]) -> Cause | None:
    """Return the cause in a trace that a finding repeats; None if it is the run's own."""
    if not attempt.case.inherited:
        return None
    symptom = symptom_of(attempt, finding)
    if symptom in recurring or is_safety(finding.claim):
        return recurring.get(symptom)
    # A call that a trace shows to be late or refused is so at other steps too. If a fault was active meanwhile, the
    # fault may be to blame instead, so the run must also fail at the trace's own step.
    for known, cause in recurring.items() if finding.faults else attempt.case.inherited:
        if known.step and known._replace(step=symptom.step) == symptom:
            return cause
    return None


def _follows(finding: Finding, worse: Finding) -> bool:
    """Return whether a finding is a consequence of one that is at least as serious.

    It is if it involves one of the same calls. A lock that has already failed also need not stay available.
    """
    if log_messages.CLAIM in (finding.claim, worse.claim):  # an accepted message must hide nothing else
        return False
    if first_violations.share_a_call(finding, worse):
        return True
    if worse.data.get("kind") == client_exits.KIND:  # the lock must go on serving the others
        return False
    same_lock = finding.key == worse.key or None in (finding.key, worse.key)
    is_milder = not is_safety(finding.claim) and finding.claim != node_exits.CLAIM
    return same_lock and is_milder and _is_later(finding, worse)


def _is_later(finding: Finding, other: Finding) -> bool:
    since_s = min((one.invoked_s for one in other.operations), default=other.data.get("exited_s", 0))
    return not finding.operations or any((one.completed_s or since_s) >= since_s for one in finding.operations)


def blame_of(attempt: Attempt, finding: Finding) -> Blame:
    evidence = attempt.evidence
    scenario = attempt.case.scenario
    return Blame(
        finding,
        evidence.history,
        evidence.wire,
        scenario.workload.clients,
        on_files=scenario.system == "files",
        promises=attempt.promises,
    )


def suspect(attempt: Attempt, finding: Finding) -> Suspect | None:
    """Return the request to blame for a violation: one that changed another client's lock, else the fault's target.

    Return None if there is no such request, and the fault did not take effect or did not target a request.
    """
    blame = blame_of(attempt, finding)
    if release := blame.suspected_release:
        return Suspect(release.label, "release", late=True)
    if write := blame.foreign_write:
        return Suspect(write.label, "the background" if blame.call is None else blame.call.f, late=True)
    return None if missed_fault(attempt) else attempt.case.request


def dropped_request(attempt: Attempt) -> str | None:
    """Return a name such as "DEL in release" for the request that was dropped during a step of the case, or None.

    Some cases drop the first request of a step without knowing its label in advance.
    """
    scenario = attempt.case.scenario
    steps = {fault.step for fault in scenario.nemesis} - {None}
    call = next((step.do for step in scenario.workload.steps or () if step.id in steps), None)
    label = next((one.label for one in attempt.evidence.wire if one.kind == "dropped"), None)
    return f"{label} in {call}" if label and call else None


def missed_fault(attempt: Attempt) -> bool:
    """Return whether the case has faults, none of which took effect."""
    return bool(attempt.case.scenario.nemesis) and not attempt.evidence.results.coverage.get("faults")


def precedes_faults(attempt: Attempt, finding: Finding) -> bool:
    """Return whether a violation was complete before the first fault of its run began."""
    first = min((one.start for one in attempt.evidence.timeline.faults), default=0)
    return _ended_before(finding, first)


def _ended_before(finding: Finding, position: int) -> bool:
    return bool(finding.operations) and all(one.end is not None and one.end < position for one in finding.operations)


def _precedes_node_faults(attempt: Attempt, finding: Finding) -> bool:
    """Like `precedes_faults`, for a cluster case, which kills clients while it prepares its locks."""
    faults = (one for one in attempt.evidence.timeline.with_attempts().faults if one.kind != CLIENT_KILL)
    first_s = min((one.start_s for one in faults), default=0)
    ends_s = [one.completed_s for one in finding.operations] or [finding.data.get("exited_s")]
    return all(end_s is not None and end_s < first_s for end_s in ends_s)


def may_be_race(attempt: Attempt) -> bool:
    """Return whether a run's clients contended freely, or two concurrent acquires both succeeded."""
    shapes = (blame_of(attempt, one).shape for one in attempt.violations)
    return attempt.case.event == CONTENTION or "race" in shapes


def is_faultless(attempt: Attempt) -> bool:
    """Return whether a run needed neither a fault nor an unusual way to use the lock."""
    return NO_FAULT in (attempt.case.row, attempt.case.event) or missed_fault(attempt)


def _cause(attempt: Attempt, finding: Finding) -> Cause:
    if finding.claim == log_messages.CLAIM:  # one message is one bug, whichever case shows it
        return Cause(finding.claim, "a node's log", ending=finding.data["kind"])
    if (cause_of := attempt.case.cause_of) is None:
        return _library_cause(attempt, finding)
    cause = cause_of(finding.claim, finding.key)
    if finding.claim == node_exits.CLAIM:
        cause = _with_ending(cause, finding)
    if finding.data.get("kind") == OUTAGE and (call := finding.data.get("call", "acquire")) != "acquire":
        return cause._replace(circumstance=KEEPS_FAILING.format(call))  # or an accepted outage would hide it
    if cause.circumstance and _precedes_node_faults(attempt, finding):
        return cause._replace(circumstance=BEFORE_THE_FAULT)
    return cause


def _with_ending(cause: Cause, finding: Finding) -> Cause:
    if "ending" not in finding.data:
        return cause._replace(ending=CLIENT_EXIT)
    # An exit without a message needs a detail too. The ID without one is that of earlier releases, for any message.
    return cause._replace(ending=finding.data["ending"], panic=finding.data.get("panic") or NO_PANIC)


def in_search(attempt: Attempt, *, used_cluster: bool) -> dict[Cause, Finding]:
    """Return the causes of a period. A `used_cluster` has had faults in earlier periods.

    A lock that is unsafe under load alone has another bug than one that loses a race after a fault. A cluster that has
    lost writes has lost releases too, of any key. As a bug of its own, that would be known, and hide other stuck locks.
    """
    first = min((fault.start for fault in attempt.evidence.timeline.with_attempts().faults), default=None)
    unsafe = [finding for finding in attempt.violations if is_safety(finding.claim)]
    faultless = not used_cluster and (first is None or any(_ended_before(finding, first) for finding in unsafe))
    circumstance = BEFORE_ANY_FAULT if faultless else AFTER_A_FAULT
    return {
        cause._replace(circumstance=circumstance) if cause.safety else cause: finding
        for cause, finding in causes_of(attempt).items()
        if not (cause.claim == availability.CLAIM and any(_is_later(finding, one) for one in unsafe))
    }


def is_stray_hang(finding: Finding) -> bool:
    """Return whether a call hung while no fault was active. Which case that hits is chance."""
    return symptoms.is_hang(finding) and not finding.faults


def _library_cause(attempt: Attempt, finding: Finding) -> Cause:
    case = attempt.case
    if is_stray_hang(finding):
        return Cause(finding.claim, f"{finding.operations[0].f} hangs", faultless=True)
    blame = blame_of(attempt, finding)
    faultless = is_faultless(attempt)
    event = NO_FAULT if missed_fault(attempt) else case.event or _ALIKE.get(case.row, case.name)
    if case.event == CONTENTION:  # any request may have raced, so none is blamed
        won = blame.intrusion if event == CONTENTION else None
        return Cause(finding.claim, event, faultless=faultless, won_by=won.label if won else "")
    if case.row not in (USAGE, SEQUENCES) and precedes_faults(attempt, finding):
        return Cause(finding.claim, case.event if case.row == NO_FAULT and case.event else NO_FAULT, faultless=True)
    if not faultless and blame.short_lease:
        return Cause(finding.claim, NO_FAULT, faultless=True)
    if (request := suspect(attempt, finding)) is not None:
        return Cause(finding.claim, request.call, request.late)
    return Cause(finding.claim, event, faultless=faultless)
