"""Decides which doubts and harness errors of a run still count, given the later runs of its case.

A repeat settles a doubt if it exercised the case and lacked the doubt's cause: CPU starvation, or a run that ended
before the lock had had its time. But a repeat has another cluster, and is a new sample of any race. So it settles no
doubt about safety under random load, nor one about a cluster that had not recovered when its own run ended.
"""

from __future__ import annotations

from checker import Finding
from checker.claims import waits
from checker.faults.threats import STARVATION, UNKNOWN_QUORUM
from checker.operations import refused
from checker.severity import is_safety
from fencepost.campaigns.locktest.judging import surprises
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.run_log import Run, RunLog
from workloads.behaviours import steady


def unsettled(log: RunLog, run: Run) -> list[Finding]:
    """Return a run's doubts that no repeat has settled."""
    doubts = run.attempt.doubts
    if run.confirms is not None:
        # The first run of the case already stands for the confirmed claim, and for the case's availability.
        doubts = [doubt for doubt in doubts if is_safety(doubt.claim) and doubt.claim != run.confirms.claim]
    if not doubts:
        return []
    repeats = log.repeats_of(run)
    return [doubt for doubt in doubts if not any(_settles(repeat, run.attempt, doubt) for repeat in repeats)]


def lasting_error(log: RunLog, run: Run) -> str | None:
    """Return the harness failure that cost the run's case; None if there was none, or a repeat made up for it."""
    if not run.attempt.error or run.confirms is not None:
        return None
    made_up = any(not repeat.error for repeat in log.repeats_of(run))
    return None if made_up else run.attempt.error


def may_be_transient(doubt: Finding) -> bool:
    """Return whether a repeat can lack a doubt's cause."""
    # An overloaded machine is the only transient reason why the checker cannot decide a safety claim.
    return not is_safety(doubt.claim) or doubt.data.get("kind") in (STARVATION, "undecided")


def is_of_its_own_cluster(attempt: Attempt, doubt: Finding) -> bool:
    """Return whether a clean run on another cluster would say nothing about a doubt."""
    scenario = attempt.case.scenario
    if is_safety(doubt.claim):
        return scenario.workload.kind == steady.KIND and doubt.data.get("kind") == STARVATION
    if doubt.data.get("kind") == UNKNOWN_QUORUM:
        return True
    history, final = attempt.evidence.history, attempt.evidence.timeline.final
    if attempt.case.cause_of is None or not scenario.nemesis or final is None:
        return False
    if doubt.key is None:
        return any(event.index > final for event, _ in waits.recorded(history.events))
    last = history.by_key[doubt.key][-1]
    may_be_held = refused(last) and doubt.data.get("kind") != STARVATION
    return last.index > final and last.f == "acquire" and last.outcome != "ok" and not may_be_held


def _settles(repeat: Attempt, doubted: Attempt, doubt: Finding) -> bool:
    if repeat.error or not may_be_transient(doubt):
        return False
    if any(violation.claim == doubt.claim for violation in repeat.violations):
        return True  # that says what is wrong
    if is_of_its_own_cluster(doubted, doubt):
        return False
    if any(again.claim == doubt.claim for again in repeat.doubts):
        return False
    if doubt.data.get("kind") == surprises.UNPROVOKED:
        return bool(repeat.violations)  # a clean repeat is only another sample, but a violation says what is wrong
    if doubt.data.get("kind") == surprises.LONG_WAIT and not surprises.is_slow_too(doubt, repeat.evidence):
        return False
    exercised = repeat.gap is None
    if not is_safety(doubt.claim):
        return exercised or doubted.gap is not None  # a lock may be unable to reach the case's situation
    had_more_cpu = not repeat.starved and _longest_stall_ns(repeat) < max(1, _longest_stall_ns(doubted))
    return exercised and had_more_cpu


def _longest_stall_ns(attempt: Attempt) -> int:
    timeline = attempt.evidence.timeline
    return max((end - start for start, end in (*timeline.busy, *timeline.starved)), default=0)
