"""Adds to each failure of a search what it needs, what came before it, and the moves or the search that replay it."""

from __future__ import annotations

import dataclasses
import math
import re
from pathlib import Path

from msgspec.structs import replace

from checker.severity import worst_first
from checker.timeline import NANOSECONDS
from cluster.plurals import counted
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.pages import bug_entries
from fencepost.campaigns.locktest.periods import recorded_moves
from fencepost.campaigns.locktest.periods.recorded_moves import RecordedMoves, last_composed
from fencepost.campaigns.locktest.periods.reduction import Kinds, Reduction, listed
from fencepost.campaigns.locktest.periods.search_log import shown_s
from fencepost.campaigns.locktest.periods.searcher import Searcher
from fencepost.output.console.progress import about
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.entries import phrases
from fencepost.results.lock_test import Failure, LockTestResult
from fencepost.scenario import Scenario, schema
from fencepost.scenario.lock_test import SearchSpec
from fencepost.scenario.writer import dump_repro
from nemesis.walk.move_names import name_of

#: A replay may take this many times the usual time. If sightings are independent, 1 in 150 would need longer.
REPLAY_PATIENCE = 5
_GENERATED_KEYS = re.compile(r"^keys '.*?' and '.*?': ")


def detailed(result: LockTestResult, searcher: Searcher, scenario: Scenario) -> LockTestResult:
    """Return the result of the search `scenario` with its figures and details, and write each failure's repro.yaml."""
    attempts = {run.attempt.outcome.folder.path.name: run.attempt for run in searcher.log.runs}
    replays: dict[Path, dict[str, Scenario]] = {}

    def with_details(failure: Failure) -> Failure:
        attempt = attempts[str(failure.folder).rpartition("/")[2]]
        reduction = searcher.log.reduction_of(failure)
        usual_s = searcher.boot_s + reduction.usual_s(searcher.log.seconds)
        if (moves := searcher.log.moves.get((attempt.outcome.folder.path, failure.claim))) is not None:
            replay = moves.replay(f"moves.{failure.id}")
            rows = [("Moves", _moves(moves, failure, attempt))]
        else:
            replay = _replay(scenario, failure.claim, reduction.kinds, usual_s, last_composed(attempt))
            # A period's further symptoms share its replay, although they may have followed later faults.
            is_main = failure in (*result.failures, *result.unconfirmed)
            shared = "" if is_main else ". That counts all symptoms of this bug"
            rows = [("Needs", _needs(reduction, searcher, usual_s) + shared)]
        replays.setdefault(attempt.outcome.folder.repro, {})[failure.claim] = replay
        failure = _in_context(failure, attempt)
        failure = replace(failure, message=_GENERATED_KEYS.sub("", failure.message))
        return replace(failure, rows=(*rows, *failure.rows), also=tuple(map(with_details, failure.also)))

    failures = list(map(with_details, result.failures))
    unconfirmed = list(map(with_details, result.unconfirmed))
    for path, by_claim in replays.items():  # a period may show several bugs, and has one file
        schema.write_linked(path, dump_repro(by_claim[min(by_claim, key=worst_first)]))
    totals = searcher.totals
    return replace(result, failures=failures, unconfirmed=unconfirmed, search=totals.figures(), chances=totals.chances)


def _moves(moves: RecordedMoves, failure: Failure, attempt: Attempt) -> str:
    """Describe the moves of a replay. They are those of a period's first violation, whose damage may explain others."""
    text = f"{', then '.join(map(name_of, moves.moves))}; its replay repeats them"
    cited = (one for one in attempt.violations if tuple(call.index for call in one.operations) == failure.cited)
    times_s = [shown_s(attempt, finding) for finding in cited if finding.claim == failure.claim]
    own = recorded_moves.until(attempt, min(times_s)) if times_s else None
    if own is None or own.moves == moves.moves:
        return text
    return f"{text}. They led to an earlier violation; this one came during {own.last}, and may be another bug"


def _in_context(failure: Failure, attempt: Attempt) -> Failure:
    """Return the failure with the last faults before it as its title. A period's own title lists later ones too."""
    if (finding := bug_entries.violation_of(failure, attempt.outcome.folder)) is None:
        return failure
    cluster = Cluster.at(finding, attempt.evidence.history, None)
    if not cluster.timeline.faults:
        return failure
    return replace(failure, title=f"under load, {phrases.when(finding, cluster)}")


def _replay(scenario: Scenario, claim: str, kinds: Kinds, usual_s: float, races: tuple[str, ...]) -> Scenario:
    assert scenario.test is not None
    assert scenario.test.search is not None
    minutes = max(2, math.ceil(REPLAY_PATIENCE * usual_s / 60))
    search = SearchSpec(listed(kinds), scenario.test.search.nodes, until=claim, races=races)
    test = dataclasses.replace(scenario.test, search=search, budget_ns=60 * minutes * NANOSECONDS)
    return dataclasses.replace(scenario, test=test, reproduces=None)  # a replay may have found another bug


def _needs(reduction: Reduction, searcher: Searcher, usual_s: float) -> str:
    kinds = reduction.kinds
    if not kinds:
        return f"only load; seen at least {counted(reduction.sightings[kinds], 'time')} before any fault"
    times = "at least " + counted(reduction.sightings.total(), "time")  # a period counts once
    faults = counted(searcher.log.faults, "fault")
    bound = "at most " if len(kinds) > 1 else ""
    text = f"{bound}{', '.join(listed(kinds))} under load; seen {times} in {faults}, so a replay takes {about(usual_s)}"
    if others := [other for other in reduction.sightings if other.isdisjoint(kinds)]:
        text += f". Also seen with only {', '.join(listed(min(others, key=len)))}, which may be another bug"
    return text
