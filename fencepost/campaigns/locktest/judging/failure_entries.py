"""Groups the failures of a `fencepost test` into one entry per bug, by the rules of `fencepost.results.bugs.same_bug`.

Each failure keeps its signature, whose acceptance also covers the milder failures of its entry. A
suite makes one finding of an entry.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from msgspec.structs import replace

from checker.severity import worst_first
from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT
from fencepost.campaigns.locktest.cases.contention_cases import CONTENTION
from fencepost.campaigns.locktest.judging import confirmation, failures, former_ids, triggers
from fencepost.campaigns.locktest.judging.failures import Found
from fencepost.campaigns.locktest.judging.run_log import RunLog
from fencepost.results.bugs import same_bug
from fencepost.results.lock_test import Failure


def entries(log: RunLog, folder: Path, root: Path) -> tuple[list[Failure], list[Failure]]:
    """Return the entries of the confirmed failures, the worst first, and the failures that no rerun repeated.

    `folder` is the test's directory, and `root` the adapter's.
    """
    found = [failures.of_cause(cause, runs, log, folder, root) for cause, runs in confirmation.by_cause(log).items()]
    for check in log.basics:
        if confirmation.is_violation(log, check):
            found.append(failures.of_check(check, log, folder, root))

    confirmed = []
    for bug in _bugs([failure for failure in found if failure.confirmed]):
        bug.sort(key=lambda part: _only_recurred(part, log))
        first, *others = (_with_other_ids(part, bug[:place], found, log) for place, part in enumerate(bug))
        confirmed.append(replace(first, also=tuple(others)))
    unconfirmed = [_with_other_ids(failure, (), found, log) for failure in found if not failure.confirmed]
    return confirmed, unconfirmed


def _bugs(found: Sequence[Found]) -> list[list[Found]]:
    bugs: list[list[Found]] = []
    for failure in sorted(found, key=_rank):
        place = same_bug.within_a_test([[part.clues for part in bug] for bug in bugs], failure.clues)
        if place is None:
            bugs.append([failure])
        else:
            bugs[place].append(failure)
    return bugs


def _only_recurred(found: Found, log: RunLog) -> bool:
    """Return whether no rerun has repeated a symptom. It then lacks the lines of the lock's code, and is no example."""
    return bool(found.runs) and not (found.cause.proves_itself or confirmation.is_repeated(log, found.cause))


def _rank(found: Found) -> tuple[object, ...]:
    """Return a sort key that puts first the failure that says most: one with a run, the simplest, with a request."""
    cause = found.cause
    complex_case = not found.runs, found.clues.hangs, found.is_generated, cause.extends, not found.clues.faultless
    has_request = cause.late is not None and found.failure.request is not None
    vague = cause.origin == CONTENTION, not has_request, cause.origin != NO_FAULT
    unrepeated = not any(run.confirms for run in found.runs)
    names = cause.origin, cause.fault, triggers.details(cause)
    return worst_first(cause.claim), complex_case, vague, unrepeated, names


def _with_other_ids(found: Found, earlier_parts: Sequence[Found], all_found: Sequence[Found], log: RunLog) -> Failure:
    """Return the failure with the other triggers whose IDs accept it. `earlier_parts` precede it in its entry."""
    cause = found.cause
    others = former_ids.of_failure(found, all_found)
    others += ((cause.claim, wider) for wider in triggers.of_longer_test(found.plain_trigger, cause, log))
    # A new seed, or chance, finds other routes to an accepted bug, which must not fail the test.
    if found.is_generated or cause.extends or found.clues.hangs or _only_recurred(found, log):
        others += ((part.failure.claim, part.failure.trigger) for part in earlier_parts if part.failure.trigger)
    for part in earlier_parts if cause.extends else ():
        others += former_ids.of_failure(part, all_found)
    return replace(found.failure, former=tuple(others))
