"""Decides what replaces the replay of a test case whose request the code does not send any more.

The usual fix of a check-then-act race joins two requests into one. The case that showed the race then has nothing to
aim at, and proves neither the bug nor the fix. The cases of the same call, planned from its present requests, do.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from checker.verdict import COVERAGE
from cluster.plurals import counted
from fencepost.basics.exits import Exit
from fencepost.campaigns.locktest import seeded_runs
from fencepost.campaigns.locktest.cases import combined_cases
from fencepost.campaigns.locktest.cases.baseline_cases import WAIT, situations_of
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.sequences.added_faults import JOINT
from fencepost.results.evidence import ruled_out
from fencepost.results.lock_test import LockTestResult, State
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario import Scenario
from fencepost.scenario.lock_test import LEASE_MS, LEASES_MS, LockTestSpec
from nemesis.kinds import MESSAGE_FAULTS

#: The first part of the names of the cases that aim at a waiter's requests after it has woken up.
_WOKEN = "wake"
_ONCE = f"once each, {ruled_out(1)}"


@dataclass(frozen=True, slots=True)
class ChangedCall:
    """The call at whose `request` a case aims. `patterns` select the cases of that call, as `-k` does."""

    case: Scenario
    name: str
    request: str
    patterns: tuple[str, ...]

    def test(self) -> Scenario:
        return _test_of(self.case, self.patterns)

    def announcement(self) -> str:
        options = " ".join(f"-k {pattern}" for pattern in self.patterns)
        return f"The targeted {self.request} did not occur. Running the cases of {self.name} instead ({options})"

    def conclusion(self, test: LockTestResult) -> str:
        """Return the last line. A failure is not called the same bug, because its request differs."""
        verdict = test.verdict.upper()
        if test.failures:
            return f"{verdict}: not fixed: the cases of {self.name} show {counted(len(test.failures), 'bug')}"
        if not test.passed:
            return f"{verdict}: the cases of {self.name} gave no verdict"
        passed = counted(sum(case.state is State.HELD for case in test.cases), "case")
        return f"{verdict}: fixed: the targeted {self.request} is gone, and {passed} passed instead, {_ONCE}"


def call_of(case: Scenario) -> ChangedCall | None:
    """Return the call that a case of `fencepost test` aims at. Return None for any other scenario.

    A user's own scenario gets no replacement: its verdict is about the faults that it lists.
    """
    aimed = [spec for spec in case.nemesis if spec.fault in MESSAGE_FAULTS]
    if not aimed or not case.workload.steps or not seeded_runs.is_searched_whole(case):
        return None
    request = str(aimed[-1].given().get("request") or "request")
    parent, joint, _ = case.name.partition(JOINT)
    if joint:
        calls = [step.do for step in case.workload.steps if step.id == aimed[-1].step]
        return ChangedCall(case, calls[0] if calls else parent, request, (*calls[:1], parent))
    return _traced_call(case, request)


def _traced_call(case: Scenario, request: str) -> ChangedCall | None:
    """Return the call of a case whose name begins with a traced situation, such as `late-release.DEL.kill`."""
    name = case.name.removeprefix(f"{combined_cases.PREFIX}.")
    if name.startswith(f"{_WOKEN}."):
        return ChangedCall(case, WAIT.name, request, (WAIT.name, _WOKEN))
    separator = "." if name == case.name else "-"
    situations = [one for one in situations_of(subject_of(_test_of(case, ()))) if name.startswith(one.name + separator)]
    if not situations:
        return None
    situation = max(situations, key=lambda one: len(one.name))
    if situation.do is None:  # `hold` alone would also select every `hold-request` and `hold-reply`
        patterns = f"{situation.name}.", f"{combined_cases.PREFIX}.{situation.name}-"
        return ChangedCall(case, situation.name, request, patterns)
    return ChangedCall(case, situation.name, request, (situation.name,))


def _test_of(case: Scenario, patterns: tuple[str, ...]) -> Scenario:
    lease_ms = case.workload.lease_ms if case.workload.lease_ms in LEASES_MS else LEASE_MS
    return seeded_runs.test_of_case(case, LockTestSpec(only=patterns, lease_ms=lease_ms))


def request_is_gone(outcomes: Sequence[Outcome]) -> bool:
    """Return whether every run lacks a verdict only because a fault found no request to act on."""
    return bool(outcomes) and all(map(_missed_its_request, outcomes))


def _missed_its_request(outcome: Outcome) -> bool:
    if outcome.exit is not Exit.COVERAGE or outcome.results is None or outcome.signal is not None:
        return False
    return any(finding.data.get("fault") in MESSAGE_FAULTS for finding in outcome.results.claims[COVERAGE].findings)
