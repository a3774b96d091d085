"""Decides what one run of a replay has shown."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

import checker
from checker.claims import asserted, node_exits
from checker.severity import is_safety
from checker.verdict import COVERAGE, NEUTRAL, Results, Verdict
from fencepost.basics import vocabulary
from fencepost.basics.exits import Exit
from fencepost.campaigns.replays import unsafe_moves
from fencepost.results.bugs import fair_replay, own_steps, same_bug
from fencepost.results.diagnosis import first_violations
from fencepost.results.entries import bug_entry
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.runs.analysis import bug_report
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.interrupts import TIME_WAS_UP
from fencepost.scenario import Scenario
from fencepost.scenario.reproduces import Reproduces
from fencepost.scenario.story import step_name
from nemesis.kinds import REPEATED
from nemesis.walk.move_names import name_of


class Shown(StrEnum):
    SAME_BUG = "same bug"
    OTHER_BUG = "another bug"
    #: The bug's situation occurred, and every check passed.
    NOTHING = "passed"
    DID_NOT_HAPPEN = "did not happen"
    #: A check was undecided, Fencepost failed, or a signal ended the run.
    NO_VERDICT = "no verdict"


@dataclass(frozen=True, slots=True)
class Trial:
    """One run. `entry` is its own evidence of the bug, and `reason` says why it is no evidence."""

    outcome: Outcome
    shown: Shown
    entry: BugEntry | None = None
    others: tuple[BugEntry, ...] = ()
    reason: str = ""
    #: Which nodes had which roles; see `Assignments.situation`.
    situation: int | None = 0

    @property
    def is_clean(self) -> bool:
        """Whether the bug had its whole chance, and did not show."""
        if self.shown is not Shown.OTHER_BUG:
            return self.shown is Shown.NOTHING
        outcome = self.outcome
        return not (self.reason or outcome.enough or outcome.failure or outcome.interrupted)


def judge(outcome: Outcome, bug: Reproduces) -> Trial:
    """Return what a run shows about the bug."""
    results = outcome.results
    if results is None:
        return _ended_early(outcome)
    if outcome.exit is Exit.VIOLATED:
        return _violation(outcome, results, bug)
    if outcome.failure is not None or outcome.interrupted is not None:
        return _ended_early(outcome)
    if outcome.enough == TIME_WAS_UP:
        return Trial(outcome, Shown.NO_VERDICT, reason="the time was up during the run")
    if outcome.enough is not None:
        return Trial(outcome, Shown.NO_VERDICT, reason="the run stopped at a violation that later events exempted")
    if outcome.exit is Exit.UNKNOWN:
        return Trial(outcome, Shown.NO_VERDICT, reason=_doubt(results, *results.claims) or "every check was skipped")
    if reason := _what_is_missing(outcome, results, bug):
        return Trial(outcome, Shown.DID_NOT_HAPPEN, reason=reason)
    return Trial(outcome, Shown.NOTHING)


def _ended_early(outcome: Outcome) -> Trial:
    reason = "the run was interrupted" if outcome.failure is None else f"Fencepost failed: {outcome.failure}"
    return Trial(outcome, Shown.NO_VERDICT, reason=reason)


def _violation(outcome: Outcome, results: Results, bug: Reproduces) -> Trial:
    entries = bug_entry.read(outcome.folder.path)
    violated = [*results.violated, *(entry.claim for entry in entries)]
    unsafe = [entry for entry in entries if entry.safety]
    if unsafe and any(map(is_safety, bug.checks)) and _leaves_check_to_chance(outcome.scenario):
        if move := _foreign_move(outcome, bug):
            return Trial(outcome, Shown.DID_NOT_HAPPEN, reason=f"it failed during {move}, another known bug's move")
        first = min(unsafe, key=lambda entry: entry.claim not in bug.checks)
        return Trial(outcome, Shown.SAME_BUG, first, tuple(entry for entry in entries if not entry.safety))
    if not _is_same(bug, violated, entries) or _is_another_expectation(results, bug):
        reason = _early_end(outcome, results, bug) or _what_is_missing(outcome, results, bug)
        return Trial(outcome, Shown.OTHER_BUG, None, tuple(entries), reason)
    same = [entry for entry in entries if _is_same(bug, [entry.claim], [entry])]
    own = min(same, key=lambda entry: entry.diagnosis != bug.diagnosis) if same else _new_entry(outcome, results, bug)
    return Trial(outcome, Shown.SAME_BUG, own, tuple(entry for entry in entries if entry not in (own, *same)))


def _leaves_check_to_chance(replay: Scenario) -> bool:
    """Return whether a replay has the faults that its bug needs, under random calls. Any check may then notice it."""
    if replay.reproduces is None:
        return False
    is_shrunk = bool(replay.workload.load and replay.reproduces.seen)
    return is_shrunk or any(fault.listed(REPEATED) for fault in replay.nemesis)


def _foreign_move(outcome: Outcome, bug: Reproduces) -> str:
    """Return the move of a run's first safety violation, if only another bug is known to break it."""
    first = map(name_of, unsafe_moves.of(outcome)[:1]) if bug.foreign_moves else ()
    return next((move for move in first if move in bug.foreign_moves), "")


def _is_another_expectation(results: Results, bug: Reproduces) -> bool:
    if bug.checks != (asserted.CLAIM,) or not bug.step:
        return False
    failed = results.claims[asserted.CLAIM].findings if asserted.CLAIM in results.claims else ()
    return all(finding.data.get("step") != bug.step for finding in failed)


def _early_end(outcome: Outcome, results: Results, bug: Reproduces) -> str:
    """Return where a failed `expect` has kept the story from reaching the bug's own steps; empty if none has."""
    if asserted.CLAIM not in results.violated:
        return ""
    names = {step_name(step, position) for position, step in enumerate(outcome.scenario.workload.steps or ())}
    step = own_steps.ended_early(checker.read(outcome.folder.history).events, names & {bug.step} or names)
    return step and f"the story ended at {own_steps.phrase(step)}"


def _new_entry(outcome: Outcome, results: Results, bug: Reproduces) -> BugEntry | None:
    """Return an entry of the bug's own check. A run stores only those of its first and worst violations."""
    findings = [
        finding for check in bug.checks if check in results.claims for finding in results.claims[check].findings
    ]
    violations = first_violations.in_order(finding for finding in findings if finding.verdict is Verdict.INVALID)
    if not violations or not outcome.folder.history.exists():
        return None
    first = violations[0]
    events = checker.read(outcome.folder.history).events
    return bug_report.entry_of(bug_report.recorded(outcome.folder, first, events))


def _is_same(bug: Reproduces, violated: list[str], entries: list[BugEntry]) -> bool:
    known = (BugEntry(check, "", diagnosis=bug.diagnosis) for check in bug.checks or violated)
    return any(same_bug.in_a_replay(entry, violated, entries) for entry in known)


def _what_is_missing(outcome: Outcome, results: Results, bug: Reproduces) -> str:
    """Return why the run could not have shown the bug; empty if it could."""
    if results.coverage_short:
        return _doubt(results, COVERAGE) or "too little was tested"
    for check in bug.checks:
        result = results.claims.get(check)
        if result is None and check == node_exits.CLAIM:  # always checked, but listed only after an exit
            continue
        if result is None:
            return f"the check {check} did not run"
        if result.verdict is Verdict.UNKNOWN:  # another bug has given the run its verdict
            return f"the check {check} had no verdict"
        if result.verdict is Verdict.NOT_PROMISED or (result.verdict in NEUTRAL and result.exempted):
            return f"a known limit exempts the whole run from the check '{vocabulary.check(check)}'"
    story = outcome.folder.history if outcome.scenario.workload.steps else None
    return fair_replay.missing(bug.checks[0], bug.across, results.chances, story) if bug.checks else ""


def _doubt(results: Results, *checks: str) -> str:
    findings = (finding for check in checks for finding in results.claims[check].findings)
    return next((finding.message.partition("\n")[0] for finding in findings if finding.verdict is Verdict.UNKNOWN), "")
