"""The claim `timely`: an acquire with a time limit is answered within that limit.

An acquire violates it by exceeding its `wait_ms` by more than `SLACK_S`, or by raising in the middle of its wait. (A
library that refuses by raising does so at once or at the end.) A call is judged until a fault disturbs it. The first
call of a process may have to connect, and is not judged. Short client pauses and CPU starvation extend the limit.
"""

from __future__ import annotations

from collections import Counter

from checker.explain.finding_messages import FINDINGS_MAX, FindingBuilder
from checker.faults.exemptions import Exemptions
from checker.faults.faults_during_calls import DISTURBED, FaultWindows, by_process
from checker.history import History
from checker.timeline import NANOSECONDS
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "timely"
STARVED = "CPU starvation"

#: Libraries poll, round timeouts up and compete for CPU. On a busy machine without faults, redis-py's waiters were up
#: to 0.4 s late, and kazoo's 2.1 s. In reported bugs, limits were missed by 5.4 s or more.
SLACK_S = 5.0

#: The error prefix of a call that ended in a library exception. It is in the middle of its wait if at least `MIDDLE_S`
#: has passed and at least as much remains.
RAISED = "raised "
MIDDLE_S = 2.0


def check(history: History, narrator: FindingBuilder, exemptions: Exemptions) -> ClaimResult:
    calm, timeline = FaultWindows(exemptions.impacts), exemptions.timeline
    first = by_process(history.operations)
    findings: list[Finding] = []
    violations = judged = 0
    exempted: Counter[str] = Counter()
    longest_s = 0.0
    for one in history.operations:
        wait_ms = one.value.get("wait_ms")
        if one.f != "acquire" or not isinstance(wait_ms, int | float) or one.completion is None:
            continue
        if first[one.process] is one or "abandon_ms" in one.value:
            continue
        began, end = one.invoke.time, one.completion.time
        exempt_ns = calm.paused_ns(one)
        if exempt_ns is None:
            if (until := calm.until(one)) == began:
                exempted[DISTURBED] += 1
                continue
            exempt_ns = end - until
        exempt_s = (exempt_ns + timeline.busy_ns(began, end)) / NANOSECONDS
        took_s = (end - began) / NANOSECONDS
        late_s = took_s - wait_ms / 1000
        if late_s - exempt_s <= SLACK_S < late_s - exempt_ns / NANOSECONDS:
            exempted[STARVED] += 1
            continue
        judged += 1
        longest_s = max(longest_s, late_s - exempt_s)
        raised = (one.error or "").startswith(RAISED) and took_s >= MIDDLE_S and late_s <= -MIDDLE_S
        # Any fault may have cost the client its session.
        raised = raised and not exempt_s and not calm.during(one, began)
        if late_s - exempt_s <= SLACK_S and not raised:
            continue
        violations += 1
        if len(findings) < FINDINGS_MAX:
            ended = "raised after" if raised else "took"
            headline = f"key {one.key!r}: an acquire with a time limit of {wait_ms / 1000:g} s {ended} {took_s:.3f} s"
            data = {"kind": "gave-up-early" if raised else "late-answer", "late_s": late_s}
            roles = [(one, f"was answered {late_s:.3f} s late" if late_s > 0 else f"ended {-late_s:.3f} s early")]
            findings.append(narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=one.key, data=data))
    numbers = {"acquires": judged, "violations": violations, "latest_s": round(longest_s, 3)}
    verdict = Verdict.INVALID if violations else Verdict.VALID
    return ClaimResult(verdict, tuple(findings), numbers, judged, dict(exempted))
