"""The claim `asserted`: each step with `expect` had the result that its author expects.

No fault or known limit exempts a step, because its author wrote the faults too.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from checker import story
from checker.explain.finding_messages import FindingBuilder
from checker.history import History
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "asserted"
#: A finding cites the failed step and the latest ones on its key.
CITED_MAX = 8


def check(history: History, narrator: FindingBuilder) -> ClaimResult:
    findings, judged = [], 0
    for round in story.rounds(history.events):
        steps = [event.value for event in round.events if event.f == story.STEP and event.value is not None]
        for count, step in enumerate(steps, 1):
            judged += "expect" in step
            if "expect" in step and "wrong" in step:
                findings.append(_finding(steps[:count], round.events[0].index, history, narrator))
    verdict = Verdict.INVALID if findings else Verdict.VALID if judged else Verdict.NOT_JUDGED
    return ClaimResult(verdict, tuple(findings), {"violations": len(findings)}, judged=judged)


def _finding(steps: Sequence[Mapping[str, Any]], since: int, history: History, narrator: FindingBuilder) -> Finding:
    """Return the violation of the last of a round's steps. The round began at the history index `since`."""
    failed = steps[-1]
    roles = {step.get("call"): str(step.get("name")) for step in steps if step.get("key") == failed.get("key")}
    roles[failed.get("call")] += ", the unexpected result"
    # A call of unknown outcome has a completion, but no end.
    ended = {call.completion.index: call for call in history.operations if call.completion is not None}
    calls = [(ended[index], role) for index, role in roles.items() if index in ended]
    data = {"kind": "unexpected-result", "step": failed.get("name"), "result": failed.get("result")}
    return narrator.finding(
        CLAIM, Verdict.INVALID, failed["wrong"], calls[-CITED_MAX:], key=failed.get("key"), data=data, since=since
    )
