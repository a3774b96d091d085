"""Attributes a violation to a request, so that all test cases that expose one bug are reported as one failure."""

from __future__ import annotations

from typing import NamedTuple

from checker import Finding, Verdict
from checker.claims.catalog import EXCLUSION
from checker.severity import worst_first
from cluster.wire import log
from fencepost.locktest.blame import Blame
from fencepost.locktest.case_executor import Attempt
from fencepost.locktest.cases.baseline_cases import NO_FAULT, PAUSED
from fencepost.locktest.cases.case_scenario import Suspect
from fencepost.locktest.cases.contention_cases import CONTENTION
from fencepost.locktest.cases.standard_cases import CLOCK_JUMP, DISCONNECTED

#: The cases of these rows are variations of one event.
_ALIKE = {PAUSED: DISCONNECTED, DISCONNECTED: DISCONNECTED, CLOCK_JUMP: CLOCK_JUMP}


class Cause(NamedTuple):
    """The key by which violating cases are grouped into one failure.

    `origin` is the client call that sent the request blamed for the violation. Cases are grouped by call because one
    bug, such as a race, can involve several of its requests. `late` is true if the request was delayed rather than
    lost. If no request can be blamed, `origin` identifies the case, and `late` is None. `faultless` is true if the
    violation needed neither a fault nor an unusual way to use the lock. In free contention any request may have raced,
    so none is blamed, and `disturbed` has the `origin` and `late` of the one that a fault hit meanwhile.
    """

    claim: str
    origin: str
    late: bool | None
    promised: bool
    faultless: bool = False
    disturbed: tuple[str, bool] | None = None


def finding_of(attempt: Attempt, claim: str) -> Finding:
    assert attempt.outcome.results is not None
    findings = attempt.outcome.results.claims[claim].findings
    return next(finding for finding in findings if finding.verdict is Verdict.INVALID)


def blame_of(attempt: Attempt, claim: str) -> Blame:
    assert attempt.history is not None
    wire, clients = log.read(attempt.outcome.folder.wire), attempt.case.scenario.workload.clients
    return Blame(finding_of(attempt, claim), attempt.history, wire, clients)


def suspect(attempt: Attempt) -> Suspect | None:
    """Return the request to blame for a violation: a release that freed another client's lock, else the fault's target.

    Return None if there is no such release, and the fault did not take effect or did not target a request.
    """
    if release := blame_of(attempt, min(attempt.violated, key=worst_first)).foreign_release:
        return Suspect(release.label, "release", late=True)
    return None if missed_fault(attempt) else attempt.case.request


def dropped_request(attempt: Attempt) -> str | None:
    """Return a name such as "DEL in release" for the request that was dropped during a step of the case, or None.

    Some cases drop the first request of a step without knowing its label in advance.
    """
    scenario = attempt.case.scenario
    steps = {fault.step for fault in scenario.nemesis} - {None}
    call = next((step.do for step in scenario.workload.steps or () if step.id in steps), None)
    label = next((one.label for one in log.read(attempt.outcome.folder.wire) if one.kind == "dropped"), None)
    return f"{label} in {call}" if label and call else None


def missed_fault(attempt: Attempt) -> bool:
    """Return whether the case has faults, none of which took effect."""
    assert attempt.outcome.results is not None
    return bool(attempt.case.scenario.nemesis) and not attempt.outcome.results.coverage.get("faults")


def cause_of(attempt: Attempt) -> Cause:
    case, request = attempt.case, suspect(attempt)
    event = NO_FAULT if missed_fault(attempt) else case.event or _ALIKE.get(case.row, case.name)
    cause = Cause(min(attempt.violated, key=worst_first), event, None, case.promised, NO_FAULT in (case.row, event))
    if request is None:
        return cause
    if case.event == CONTENTION:
        return cause._replace(disturbed=(request.call, request.late))
    return cause._replace(origin=request.call, late=request.late)


def repeats(cause: Cause, root: Cause, *, cautious: bool) -> bool:
    """Return whether `cause` is the fault-free failure `root` again: what breaks without a fault breaks with one too.

    The same violation in another situation may also be a second bug, which accepting the first must not hide. A
    `cautious` caller keeps it apart, unless the lock fails even in plain use and no request is to blame. Any caller
    keeps a lesser problem at a request apart from one that takes a special case, such as a fractional lease.

    A race that free contention hit is also the one that a delayed request shows, and that case names the request. So
    does a case that needs only the fault, and no contention.
    """
    if (cause.claim, cause.promised) != (root.claim, root.promised):
        return False
    if not root.faultless:
        alike = root.late or root.origin == CONTENTION or cause.disturbed == (root.origin, root.late)
        return cause.origin == CONTENTION and bool(alike)
    if (cause.origin, cause.late) == (root.origin, root.late):
        return True
    if cautious:
        return cause.late is None and root.origin == NO_FAULT
    return cause.late is None or root.origin == NO_FAULT or root.claim in EXCLUSION
