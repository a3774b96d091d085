"""Decides which periods of a search enter its result, and deletes the others, so that memory and store stay bounded.

A period is kept if it shows anything that no kept one does: a bug, the same bug with fewer kinds of fault, its
confirmation, or another doubt, limit, gap, check or kind of fault. The rules of `judging` then judge the kept ones like
any cases.
"""

from __future__ import annotations

import shutil
import time
from collections import Counter
from collections.abc import Hashable, Sequence
from pathlib import Path

from checker import Finding
from checker.claims import release_answers
from checker.faults.known_limits import LIMITS
from checker.severity import is_safety
from fencepost.basics.atomic_files import masked_json
from fencepost.campaigns.locktest.cases.case_scenario import Cause
from fencepost.campaigns.locktest.judging import confirmation, doubts, root_causes, triggers
from fencepost.campaigns.locktest.judging.attempt import Attempt, headline
from fencepost.campaigns.locktest.judging.run_log import Run, RunLog
from fencepost.campaigns.locktest.periods import recorded_moves
from fencepost.campaigns.locktest.periods.recorded_moves import RecordedMoves
from fencepost.campaigns.locktest.periods.reduction import Kinds, Reduction, listed
from fencepost.results.bugs.same_bug import SearchKey, family_of, key_in_search
from fencepost.results.lock_test import Failure

#: Has a line for each period with a violation, as soon as it is checked.
SIGHTINGS = "sightings.jsonl"
#: So many further periods with a doubt stay on disk, and as many with an exempt overlap. A night can have hundreds.
KEPT_MAX = 100


class SearchLog:
    def __init__(self, log: RunLog, folder: Path, began_s: float) -> None:
        self._log = log
        self._folder = folder
        self._began_s = began_s
        self.reductions: dict[SearchKey, Reduction] = {}
        #: The bugs that are failures.
        self.confirmed: set[SearchKey] = set()
        #: The faults and the seconds of all periods.
        self.faults = 0
        self.seconds = 0.0
        #: The directories of the periods that were undecided until a repeat settled that.
        self.settled: list[str] = []
        self._doubted = self._exempted = 0
        self._shown: Counter[Hashable] = Counter()
        #: The names of the moves that have led to a safety violation.
        self.unsafe_moves: set[str] = set()
        #: By a period's directory and a claim that it violated.
        self.moves: dict[tuple[Path, str], RecordedMoves] = {}

    @property
    def runs(self) -> list[Run]:
        return self._log.runs

    def has_confirmed(self, claim: str) -> bool:
        """Return whether a bug is confirmed that can show as a violation of this claim."""
        return any(bug.family == family_of(claim) for bug in self.confirmed)

    def reduction_of(self, failure: Failure) -> Reduction:
        assert failure.trigger is not None
        return self.reductions[key_in_search(failure.claim, failure.trigger.situation)]

    def add(self, attempt: Attempt, earlier: Sequence[str], last_moves: RecordedMoves | None = None) -> None:
        """Take a period. Before it, its cluster had the `earlier` kinds of fault, latest first, and `last_moves`."""
        self._log.count_answers(attempt)
        self.seconds += attempt.seconds
        self.faults += len(attempt.evidence.timeline.faults)
        if attempt.violations:
            self._add_violation(attempt, earlier, last_moves)
        elif self._log.of(attempt.case.name):
            self._add_repeat(attempt)
        elif self._is_news(attempt):
            self._log.add(attempt)
        else:
            self._discard(attempt)

    def _discard(self, attempt: Attempt) -> None:
        """Delete a period that does not enter the result, unless it is the evidence of a doubt or an exemption."""
        is_exempt = any(is_safety(claim) and not LIMITS[one.limit].usual for claim, one in attempt.excused)
        if attempt.doubts and self._doubted < KEPT_MAX:
            self._doubted += 1
        elif is_exempt and self._exempted < KEPT_MAX:
            self._exempted += 1
        else:
            _delete(attempt)

    def _is_news(self, attempt: Attempt) -> bool:
        traits = _traits(attempt)
        if all(self._shown[trait] for trait in traits):
            return False
        self._shown.update(traits)
        return True

    def _add_repeat(self, attempt: Attempt) -> None:
        """Add the repeat of an undecided period. If that settles it, its like is news again."""
        log = self._log
        first = log.of(attempt.case.name)[0]
        repeat = log.add(attempt)
        if first.causes or doubts.unsettled(log, first) or doubts.lasting_error(log, first):
            return
        self.settled.append(first.attempt.relative_to(self._folder))
        self._shown.subtract(_traits(first.attempt))
        log.remove([first])
        self._discard(first.attempt)
        if not self._is_news(attempt):
            log.remove([repeat])
            self._discard(attempt)

    def _add_violation(self, attempt: Attempt, earlier: Sequence[str], last_moves: RecordedMoves | None) -> None:
        log = self._log
        causes = root_causes.in_search(attempt, used_cluster=bool(earlier))
        causes = {self._by_move(cause, attempt, last_moves): finding for cause, finding in causes.items()}
        known = confirmation.by_cause(log)
        run = Run(attempt, causes, confirmation.repeated_by(log, attempt, causes))
        unconfirmed = run.confirms is not None and not confirmation.is_confirmed(log, run.confirms)

        def suspects(claim: str) -> list[str]:
            return kinds_until(attempt, earlier, first_shown_s(attempt, claim))

        self._write_sighting(attempt, frozenset(suspects(attempt.violations[0].claim)))
        bugs = {_key(cause): cause.claim for cause in causes}
        reduced = [self._reduce(bug, run, suspects(claim)) for bug, claim in bugs.items()]
        if any(reduced):
            log.prepend(run)
        elif unconfirmed or causes.keys() - known.keys() or self._is_news(attempt):
            log.append(run)
        else:
            _delete(attempt)
        self.confirmed |= {_key(cause) for cause in causes if confirmation.is_confirmed(log, cause)}

    def _reduce(self, bug: SearchKey, run: Run, suspects: Sequence[str]) -> bool:
        """Count a sighting of a bug. Return whether it is the best example so far."""
        reduction = self.reductions.setdefault(bug, Reduction(run, suspects))
        reduction.sightings[frozenset(suspects)] += 1
        if len(suspects) < len(reduction.suspects):
            reduction.example = run
            reduction.suspects = suspects
        return reduction.example is run

    def _by_move(self, cause: Cause, attempt: Attempt, last_moves: RecordedMoves | None) -> Cause:
        """Return an unsafe cause with its move, or a known bug would delete a new one's period."""
        if not cause.proves_itself or cause.circumstance == root_causes.BEFORE_ANY_FAULT:
            return cause
        moves = recorded_moves.until(attempt, first_shown_s(attempt, cause.claim)) or last_moves
        if moves is None:
            return cause
        self.moves[attempt.outcome.folder.path, cause.claim] = moves
        if not cause.safety:
            return cause
        self.unsafe_moves.add(moves.last)
        return cause._replace(move=moves.last)

    def _write_sighting(self, attempt: Attempt, kinds: Kinds) -> None:
        sighting = {
            "seconds": round(time.monotonic() - self._began_s, 1),
            "period": attempt.case.name,
            "claims": list(dict.fromkeys(one.claim for one in attempt.violations)),
            "kinds": listed(kinds),
            "message": headline(attempt.violations[0]),
        }
        with (self._folder / SIGHTINGS).open("a", encoding="utf-8") as file:
            file.write(masked_json(sighting) + "\n")

    def has_unconfirmed(self) -> bool:
        return not self.reductions.keys() <= self.confirmed


def _key(cause: Cause) -> SearchKey:
    return key_in_search(cause.claim, triggers.of_period(cause).situation)


def kinds_until(attempt: Attempt, earlier: Sequence[str], time_s: float = float("inf")) -> list[str]:
    """Return the kinds of fault that the period's cluster had had at that time, the latest first."""
    faults = attempt.evidence.timeline.with_attempts().faults
    own = [fault.kind for fault in reversed(faults) if fault.start_s <= time_s]
    return list(dict.fromkeys([*own, *earlier]))


def first_shown_s(attempt: Attempt, claim: str) -> float:
    """Return when the bug that violates this claim first showed in a period."""
    return min(shown_s(attempt, one) for one in attempt.violations if family_of(one.claim) == family_of(claim))


def shown_s(attempt: Attempt, finding: Finding) -> float:
    """Return when a violation showed. Two grants show theirs at once. With one grant, a later call does."""
    end_s = attempt.evidence.history.events[-1].time / 1e9
    acquires = [one for one in finding.operations if one.f == "acquire"]
    calls = acquires if len(acquires) > 1 else finding.operations
    recorded_s: float = finding.data.get("exited_s", finding.data.get("read_s", end_s))
    return max((one.completed_s or one.invoked_s for one in calls), default=recorded_s)


def _traits(attempt: Attempt) -> set[Hashable]:
    """Return everything about a period, apart from its violations, that can change a result."""
    traits: set[Hashable] = {(attempt.case.row, *guarantee) for guarantee in attempt.guarantees.items()}
    for doubt in attempt.doubts:
        traits.add(("doubt", doubt.claim, doubt.data.get("kind"), doubts.is_of_its_own_cluster(attempt, doubt)))
    if not attempt.doubts:  # an audit needs a history for what it says about each kind of fault
        kinds = {fault.kind for fault in attempt.evidence.timeline.faults if fault.took_effect}
        traits |= {("fault", kind, *guarantee) for kind in kinds for guarantee in attempt.guarantees.items()}
        counts = ((kind, *count) for kind, fault in attempt.chances.items() for count in fault.guarantees.items())
        traits |= {("chance", kind, name, bool(count.chances)) for kind, name, count in counts if count.calls}
    traits.add(("contradicted", bool(release_answers.contradicted(attempt.evidence.results.claims))))
    traits |= {("limit", *limit) for limit in attempt.limits}
    return traits | {("error", bool(attempt.error)), ("gap", bool(attempt.gap)), ("starved", attempt.starved)}


def _delete(attempt: Attempt) -> None:
    shutil.rmtree(attempt.outcome.folder.path, ignore_errors=True)
