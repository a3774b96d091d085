"""Adds to each failure of a search what it needs, what came before it, and a search that replays it."""

from __future__ import annotations

import dataclasses
import math
import re
from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from checker.severity import worst_first
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import name_fault
from cluster.plurals import counted
from fencepost.atomic_files import write_text
from fencepost.console.progress import about
from fencepost.locktest.judging.attempt import Attempt, headline
from fencepost.locktest.periods.reduction import Kinds, Reduction, listed
from fencepost.locktest.periods.search_log import first_shown_s
from fencepost.locktest.periods.searcher import Searcher
from fencepost.locktest.results.result import Failure, LockTestResult
from fencepost.report import node_logs
from fencepost.report.bug_entry import LOG_WIDTH, labelled
from fencepost.scenario import Scenario
from fencepost.scenario.lock_test import SearchSpec
from fencepost.scenario.writer import dump_repro
from nemesis.kinds import CLOCK

#: The faults, healings and leader changes that an entry lists. Its report has all.
EVENTS_MAX = 6
#: A replay may take this many times the usual time. If sightings are independent, 1 in 150 would need longer.
REPLAY_PATIENCE = 5


def detailed(result: LockTestResult, searcher: Searcher, scenario: Scenario) -> LockTestResult:
    """Return the result of the search `scenario` with its figures and details, and write each failure's repro.yaml."""
    attempts = {run.attempt.outcome.folder.path.name: run.attempt for run in searcher.log.runs}
    replays: dict[Path, dict[str, Scenario]] = {}

    def with_details(failure: Failure) -> Failure:
        attempt = attempts[str(failure.folder).rpartition("/")[2]]
        reduction = searcher.log.reduction_of(failure)
        usual_s = searcher.boot_s + reduction.usual_s(searcher.log.effort)
        replay = _replay(scenario, failure.claim, reduction.kinds, usual_s)
        replays.setdefault(attempt.outcome.folder.repro, {})[failure.claim] = replay
        rows = [("Needs", _needs(reduction, searcher, usual_s))]
        if failure.diagnosis is None:
            failure = _in_context(failure, attempt)
        failure = replace(failure, message=_with_nodes(failure, attempt))
        return replace(failure, rows=(*rows, *failure.rows), also=tuple(map(with_details, failure.also)))

    figures = searcher.totals.figures()
    asides = []
    if figures.holds:
        share = figures.excused_holds / figures.holds
        asides.append(
            f"{counted(figures.holds, 'lock')} met a fault while held; a known limit would have excused the loss of"
            f" {share:.0%}"
        )
    failures = list(map(with_details, result.failures))
    unconfirmed = list(map(with_details, result.unconfirmed))
    for path, by_claim in replays.items():  # a period may show several bugs, and has one file
        write_text(path, dump_repro(by_claim[min(by_claim, key=worst_first)]))
    result = replace(result, notes=[*result.notes, *asides], asides=(*result.asides, *asides))
    return replace(result, failures=failures, unconfirmed=unconfirmed, search=figures)


def _in_context(failure: Failure, attempt: Attempt) -> Failure:
    """Return a failure that has no diagnosis with the events before its last call, and with the nodes' logs."""
    of_claim = (finding for finding in attempt.violations if finding.claim == failure.claim)
    ends_s = [max(call.completed_s or call.invoked_s for call in one.operations) for one in of_claim if one.operations]
    shown_s = min(ends_s, default=None) or first_shown_s(attempt, failure.claim)
    events = [one for one in sorted(_events(attempt.evidence.timeline)) if one[0] <= shown_s][-EVENTS_MAX:]
    logs = node_logs.telling(attempt.outcome.folder, [round(shown_s * NANOSECONDS)], LOG_WIDTH)
    before = [f"{time_s - shown_s:+.1f} s  {what}" for time_s, what in events]
    if events:
        last_s, last = events[-1]
        failure = replace(failure, title=f"{shown_s - last_s:.1f} s after the {last}, under {failure.title}")
    return replace(failure, rows=(*labelled("Before", before), *labelled("Logs", logs)))


def _with_nodes(failure: Failure, attempt: Attempt) -> str:
    """Return the failure's message with the nodes that were called, instead of the generated keys."""
    finding = next((one for one in attempt.violations if headline(one) == failure.message), None)
    if finding is None or not failure.safety:
        return failure.message
    nodes = dict.fromkeys(call.node for call in finding.operations if call.f == "acquire" and call.node)
    message = re.sub(r"^keys '.*?' and '.*?': ", "", failure.message)
    return f"{message} (through {' and '.join(nodes)})" if nodes else message


def _replay(scenario: Scenario, claim: str, kinds: Kinds, usual_s: float) -> Scenario:
    assert scenario.test is not None
    assert scenario.test.search is not None
    minutes = max(2, math.ceil(REPLAY_PATIENCE * usual_s / 60))
    search = SearchSpec(listed(kinds), scenario.test.search.nodes, until=claim)
    test = dataclasses.replace(scenario.test, search=search, budget_ns=60 * minutes * NANOSECONDS)
    return dataclasses.replace(scenario, test=test, reproduces=None)  # a replay may have found another bug


def _needs(reduction: Reduction, searcher: Searcher, usual_s: float) -> str:
    kinds = reduction.kinds
    times = counted(reduction.sightings[kinds], "time")
    if not kinds:
        return f"only load; seen {times} before any fault"
    faults = counted(reduction.faults(searcher.log.effort), "fault")
    bound = "at most " if len(kinds) > 1 else ""
    text = f"{bound}{', '.join(listed(kinds))} under load; seen {times} in {faults}, so a replay takes {about(usual_s)}"
    if others := [other for other in reduction.sightings if other.isdisjoint(kinds)]:
        text += f". Also seen with only {', '.join(listed(min(others, key=len)))}, which may be another bug"
    return text


def _events(timeline: Timeline) -> Iterator[tuple[float, str]]:
    for fault in timeline.with_attempts().faults:
        name = name_fault(fault.kind, fault.targets, fault.cuts)
        yield fault.start_s, name
        if fault.end_s is not None:
            what = "clock shift" if fault.kind == CLOCK else fault.kind
            yield fault.end_s, f"end of the {what} of {', '.join(fault.targets)}"
    for _, leader in timeline.leader_changes():
        yield leader.time_s, f"election of {leader.node}{leader.in_term}"
