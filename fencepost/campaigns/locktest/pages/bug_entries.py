"""Makes the entry of each failure of a `fencepost test`."""

from __future__ import annotations

import contextlib
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

import checker
from checker.claims import unexpected_exceptions
from checker.history import HistoryError
from fencepost.basics.command_hints import command
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.vocabulary import plain
from fencepost.results.bugs.signature import NO_FAULT
from fencepost.results.diagnosis import mistakes
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.diagnosis.conclusions import Conclusions
from fencepost.results.entries import bug_entry, explanation
from fencepost.results.entries.bug_entry import BugEntry, replay_command
from fencepost.results.entries.descriptions import Recorded, describe
from fencepost.results.entries.history_view import HistoryView
from fencepost.results.lock_test import BASICS, Failure, LockTestResult
from fencepost.results.stored_results import read_results
from fencepost.runs.analysis.stored_run import StoredRun


def entry_of(failure: Failure, test: Path | None = None, *, drawn: bool = True) -> BugEntry:
    """Return a failure's entry as it is stored. Its facts, diagram and logs need the directory of its `test`."""
    found = Conclusions(
        failure.sentence,
        "" if failure.claim == BASICS else when(failure),
        _where(failure),
        failure.mistake,
        failure.diagnosis,
        failure.seen,
        failure.hint,
        failure.shown_as,
    )
    run = None
    if test is not None and failure.folder is not None:
        with contextlib.suppress(OSError, HistoryError):  # the entry is of use without its run
            run = _recorded(failure, RunFolder(test / failure.folder))
    if run is not None and (clients := run.cluster.timeline.clients):
        blame = Blame(run.finding, run.cluster.history, run.wire, clients, promises=run.cluster.promises)
        found = replace(found, blame=blame)
    entry = describe(failure.violated, found, run, drawn=drawn)
    rows = [*failure.rows, *_also((other, _occasion(failure, other)) for other in failure.also)]
    if failure.folder is None:
        rows += bug_entry.labelled("Calls", [call.describe() for call in failure.calls])
    return replace(entry, id=failure.id or "", more=(*rows, *entry.more))


def when(failure: Failure) -> str:
    """Return the faults that led to a failure, or else what its case tried."""
    if failure.trigger is not None and failure.trigger.situation == NO_FAULT:  # it may precede what its case is about
        return f"no fault is needed (case: {plain(failure.title)})"
    return (failure.diagnosis and failure.diagnosis.when) or plain(failure.title)


def _also(others: Iterable[tuple[Failure, str]]) -> list[tuple[str, str]]:
    """Return the rows of a bug's other failures, given the end of each row. Those that read alike share one."""
    ids: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
    for other, ending in others:
        ids[other.kind, ending].append(str(other.id))
    return [("Also", f"{kind} ({', '.join(alike)}){ending}") for (kind, ending), alike in ids.items()]


def _occasion(bug: Failure, other: Failure) -> str:
    if _ends_sessions(bug):  # the case's fault only took time
        return ", in another case"
    return f": {when(other)}"


def _ends_sessions(bug: Failure) -> bool:
    """Return whether a bug ends every session after a while, whatever a case does meanwhile."""
    return bug.mistake is not None and bug.mistake.name == mistakes.NO_HEARTBEAT


def shown(failure: Failure, result: LockTestResult, *, drawn: bool = False) -> BugEntry:
    """Return a failure's entry as its own test reports it: with what is tolerated, and how to replay it."""
    folder = Path(result.folder)
    entry = entry_of(failure, folder, drawn=drawn)
    if failure in result.unconfirmed:
        entry = replace(entry, sentence=f"Possible bug, seen once. {entry.sentence}")
    if failure.folder is None:
        replay = command(["try", result.library]) + (f"  # bug ID {failure.id}" if failure.id else "")
    else:
        case = folder / failure.folder
        replay = replay_command(failure.id or str(case), folder.parent.parent, case)
    tolerated = (("Status", f"{part.id} is tolerated ({part.tolerated})") for part in failure.parts if part.tolerated)
    return entry.shown_with(*tolerated, replay=replay)


def listed(result: LockTestResult, *, drawn: bool = False) -> list[tuple[BugEntry, Failure]]:
    """Return each bug of a test with its entry, followed by those that no rerun repeated."""
    entries = []
    separate = list(result.unconfirmed)
    for failure in result.failures:
        symptoms = [other for other in separate if _is_aftermath(failure, other)]
        separate = [other for other in separate if other not in symptoms]
        rows = _also((one, ", seen once" + " in the same run" * (one.folder == failure.folder)) for one in symptoms)
        entries.append((shown(failure, result, drawn=drawn).shown_with(*rows), failure))
    return entries + [(shown(failure, result, drawn=drawn), failure) for failure in separate]


def _is_aftermath(bug: Failure, symptom: Failure) -> bool:
    """Return whether a symptom followed an ended session, or showed only in the run in which a cluster lost a write."""
    if _ends_sessions(bug) and not bug.tolerated:
        return _ends_sessions(symptom) or symptom.shown_claim == unexpected_exceptions.CLAIM
    lost_a_write = bug.safety and bug.diagnosis is not None and not bug.tolerated
    return lost_a_write and not symptom.safety and bug.folder == symptom.folder and len(symptom.cases) == 1


def store(result: LockTestResult, test: Path) -> None:
    """Store the entries of a test in its directory, and each failure's in that of its example. Raises OSError."""
    entries = [(failure, entry_of(failure, test)) for failure in (*result.parts, *result.unconfirmed)]
    bug_entry.write(test, (entry for failure, entry in entries if failure in result.failures))
    for case in {failure.folder for failure, _ in entries if failure.folder is not None}:
        bug_entry.write(test / case, (entry for failure, entry in entries if failure.folder == case))


def violation_of(failure: Failure, run: RunFolder) -> checker.Finding | None:
    """Return a failure's violation in its run: the one with its calls and message, or else the first of its claim."""

    def difference(finding: checker.Finding) -> tuple[bool, bool]:
        calls = tuple(call.index for call in finding.operations)
        return calls != failure.cited, not finding.message.startswith(failure.message)

    violations = (finding for _, finding in explanation.in_reading_order(read_results(run), failure.violated))
    return min(violations, key=difference, default=None)


def _recorded(failure: Failure, run: RunFolder) -> Recorded | None:
    if (finding := violation_of(failure, run)) is None:
        return None
    stored = StoredRun(run)
    return Recorded(finding, HistoryView.of(checker.read(run.history).events, stored.drawing_options), stored.wire, run)


def _where(failure: Failure) -> tuple[str, ...]:
    if failure.source is not None:
        return bug_entry.where(failure.source)
    return (plain(failure.request),) if failure.request is not None and failure.at_request else ()
