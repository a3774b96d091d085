"""The claim `timely`: an acquire waits for as long as it was asked to.

An acquire violates it by exceeding its `wait_ms` by more than `OVERRUN_NS`, by raising or giving up in the middle of
its wait, or by giving up a wait without a limit. (A library that refuses by raising does so at once or at the end.) The
limit is extended by stalls, and by the time that faults explain (`checker.faults.open_calls`).
"""

from __future__ import annotations

from collections import Counter

from checker.bounds import MIDDLE_NS, OVERRUN_NS
from checker.error_reasons import Reason
from checker.explain.finding_messages import FindingBuilder, make_room
from checker.faults import open_calls
from checker.faults.disturbed_time import DisturbedTime, covered_ns
from checker.faults.faults_during_calls import DISTURBED
from checker.history import History, Operation
from checker.operations import OPEN, refused, setup_ns, wait_end
from checker.timeline import NANOSECONDS
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "timely"
GAVE_UP_EARLY = "gave-up-early"
STARVED, REJOINING = "CPU starvation", "the node had not served since a fault"
SETUP = "the call first created an adapter"
#: A wait without a limit has no end at which to raise, so it only needs to have begun.
WAITED_NS = NANOSECONDS // 2
_NUMBER = (int, float)


def check(history: History, narrator: FindingBuilder, time: DisturbedTime) -> ClaimResult:
    calm = time.faults
    findings: list[Finding] = []
    violations = judged = longest_ns = 0
    exempted: Counter[str] = Counter()
    for one in history.operations:
        if one.f != "acquire" or one.completion is None:
            continue
        asked = one.value
        if "abandon_ms" in asked or not isinstance(asked.get("wait_ms"), _NUMBER):
            continue
        if (faulty_ns := _faulty_ns(one, time)) is None:
            exempted[DISTURBED] += 1
            continue
        began, end = one.invoke.time, one.completion.time
        stalled_ns = time.stalled_ns(one, began, end)
        overrun_ns = end - wait_end(one) - faulty_ns
        if overrun_ns - stalled_ns <= OVERRUN_NS < overrun_ns:
            exempted[SETUP if overrun_ns - setup_ns(one) <= OVERRUN_NS else STARVED] += 1
            continue
        # Any fault may have cost the client its session.
        early = _gave_up_early(one, stalled=stalled_ns > 0) and not faulty_ns and not calm.during(one, began)
        untimely = early or overrun_ns > OVERRUN_NS
        if untimely and not faulty_ns and time.before_rejoining(one):
            exempted[REJOINING] += 1
            continue
        judged += 1
        longest_ns = max(longest_ns, overrun_ns - stalled_ns)
        if untimely:
            violations += 1
            if make_room(findings, one.key, narrator.findings_max):
                findings.append(_finding(one, narrator))
    numbers = {"acquires": judged, "violations": violations, "latest_s": round(longest_ns / NANOSECONDS, 3)}
    verdict = Verdict.INVALID if violations else Verdict.VALID
    return ClaimResult(verdict, tuple(findings), numbers, judged, dict(exempted))


def _faulty_ns(call: Operation, time: DisturbedTime) -> int | None:
    """Return how much (ns) of the call's duration faults explain; None if they explain all of it."""
    is_late = call.last_time - wait_end(call) > OVERRUN_NS
    if not is_late and time.faults.is_within_outage(call, time.exemptions.recovery_ns):
        return None
    faults = time.faults.during(call)
    if is_late and not faults:
        faults = open_calls.lingering_cuts(call, time.exemptions)
    if (paused_ns := open_calls.short_pauses_ns(faults)) is not None:
        return paused_ns
    faulty_ns = covered_ns(open_calls.explained(call, faults, time.exemptions), call.invoke.time, call.last_time)
    return faulty_ns if faulty_ns < call.last_time - call.invoke.time else None


def _gave_up_early(one: Operation, *, stalled: bool) -> bool:
    gave_up = refused(one) and "cancel_ms" not in one.value
    if wait_end(one) == OPEN and gave_up:
        return True
    began_ns = WAITED_NS if wait_end(one) == OPEN else MIDDLE_NS
    in_middle = one.invoke.time + began_ns <= one.last_time <= wait_end(one) - MIDDLE_NS
    return (gave_up or one.reason is Reason.RAISED) and in_middle and not stalled


def _finding(one: Operation, narrator: FindingBuilder) -> Finding:
    took_s = (one.last_time - one.invoke.time) / NANOSECONDS
    late_s = None if wait_end(one) == OPEN else (one.last_time - wait_end(one)) / NANOSECONDS
    late = late_s is not None and late_s > 0
    ended = "took" if late else "raised after" if one.reason is Reason.RAISED else "gave up after"
    if late_s is None:
        limit, role = "without a time limit", "stopped waiting"
    else:
        limit = f"with a time limit of {one.value['wait_ms'] / 1000:g} s"
        role = f"was answered {late_s:.3f} s late" if late else f"ended {-late_s:.3f} s early"
    headline = f"key {one.key!r}: an acquire {limit} {ended} {took_s:.3f} s"
    data = {"kind": "late-answer" if late else GAVE_UP_EARLY, "late_s": late_s}
    return narrator.finding(CLAIM, Verdict.INVALID, headline, [(one, role)], key=one.key, data=data)
