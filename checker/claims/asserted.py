"""The claim `asserted`: each step with `expect` had the result that its author expects.

No fault or known limit exempts a step, because its author wrote the faults too.
"""

from __future__ import annotations

from checker import story
from checker.explain.finding_messages import FindingBuilder
from checker.history import History
from checker.verdict import ClaimResult, Verdict

CLAIM = "asserted"


def check(history: History, narrator: FindingBuilder) -> ClaimResult:
    events = (event for round in story.rounds(history.events) for event in round.events if event.f == story.STEP)
    steps = [event.value for event in events if event.value is not None and "expect" in event.value]
    findings = []
    for step in steps:
        if "wrong" in step:
            calls = [(call, "is that step") for call in history.operations if call.end == step.get("call")]
            data = {"kind": "unexpected-result", "step": step.get("name"), "result": step.get("result")}
            findings.append(
                narrator.finding(CLAIM, Verdict.INVALID, step["wrong"], calls, key=step.get("key"), data=data)
            )
    verdict = Verdict.INVALID if findings else Verdict.VALID if steps else Verdict.NOT_JUDGED
    return ClaimResult(verdict, tuple(findings), {"violations": len(findings)}, judged=len(steps))
