"""Selects and deletes old directories for `fencepost gc`.

Two things are never deleted: the newest runs of each scenario and version, which comparisons need, and the only
evidence of a bug. A run is such evidence unless each of its violations has a finding with its own stored example.
"""

from __future__ import annotations

import contextlib
import shutil
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from itertools import product
from pathlib import Path

from cluster.places import leftovers
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.findings import storage
from fencepost.findings.example import has_story
from fencepost.findings.finding import TrackedBug
from fencepost.gates.suites import journal
from fencepost.results.bugs.signature import lock_of
from fencepost.results.entries import bug_entry
from fencepost.results.stored_results import read_ending
from fencepost.runs.analysis import stored_bugs
from fencepost.runs.analysis.stored_run import RunState, StoredRun
from fencepost.runs.store.index import Run
from fencepost.runs.store.layout import SCRATCH, STAMP
from fencepost.scenario.reader import read_if_intact

#: A run on another machine counts as killed once it has written nothing for this long.
SILENCE = timedelta(days=1)


@dataclass(slots=True)
class Selection:
    """What to delete from a store, and which old runs have to stay."""

    runs: list[Run] = field(default_factory=list)
    #: Directories of `fencepost try`, scratch directories, journals, and the passed cases of an old test that stays.
    others: list[Path] = field(default_factory=list)
    #: Old runs with a violation that no stored finding has.
    unfiled: list[Run] = field(default_factory=list)
    #: Killed runs whose processes, containers or mounts still exist.
    unhealed: list[Run] = field(default_factory=list)


def select(store: Path, runs: Sequence[Run], findings: Path, keep: int, age: timedelta, now: datetime) -> Selection:
    """Return what can be deleted from a store, given its `runs` newest first and its directory of findings."""
    selection = Selection()
    known = [one for one in storage.load(findings) if RunFolder(findings / one.id).repro.is_file()]

    def is_filed(run: Run) -> bool:
        if not (filed := _is_filed(RunFolder(store / run.folder), known)):
            selection.unfiled.append(run)
        return filed

    # A suite stores each failure of a test as a later run of the same name. Those must not displace the test.
    tests = {run.folder for run in runs if RunFolder(store / run.folder).test.is_file()}
    for is_test in (False, True):
        group = [run for run in runs if (run.folder in tests) is is_test]
        selection.runs += deletable(group, keep, age, now, is_filed)
    for run in runs:
        folder = RunFolder(store / run.folder)
        if run.exit_code is None and _began(run.time) < now - age and _was_killed(folder, now):
            if _has_leftovers(folder):
                selection.unhealed.append(run)
            elif not _had_found_a_bug(folder) or is_filed(run):
                selection.runs.append(run)
    for run in selection.unfiled:
        cases = StoredRun(RunFolder(store / run.folder)).cases
        selection.others += [case.folder.path for case in cases if not case.violated]
    selection.others += _trials(store, {store / run.folder for run in runs}, now - age)
    for parent, prefix in product(("", "*/*/"), SCRATCH):
        scratch = sorted(store.glob(f"{parent}{prefix}*/"))
        selection.others += (folder for folder in scratch if _is_abandoned(folder, now - age))
    selection.others += _journals(store, keep, now - age)
    return selection


def deletable(
    runs: Sequence[Run], keep: int, age: timedelta, now: datetime, is_filed: Callable[[Run], bool] = lambda _: False
) -> list[Run]:
    """Return the finished runs to delete, given `runs` newest first.

    These are older than `age`, and are not among the `keep` newest finished runs of their scenario and version. One
    with an unexpected violation is deleted only if `is_filed` says that it is not the only evidence.
    """
    seen: Counter[tuple[str, str | None, str | None]] = Counter()
    found = []
    for run in runs:
        if run.exit_code is not None:
            seen[key := (run.scenario, run.version, run.server)] += 1
            if _began(run.time) < now - age and seen[key] > keep and (not run.violated or is_filed(run)):
                found.append(run)
    return found


def remove(store: Path, runs: Sequence[Run], others: Sequence[Path] = ()) -> int:
    """Delete the runs' directories and the `others`, ignoring errors. Return the size in bytes that this freed."""
    freed = 0
    for folder in (*(store / run.folder for run in runs), *others):
        freed += _size(folder)
        shutil.rmtree(folder, ignore_errors=True)
        freed -= _size(folder)
        with contextlib.suppress(OSError):  # it has other runs
            folder.parent.rmdir()
    if (latest := store / "latest").is_symlink() and not latest.exists():
        with contextlib.suppress(OSError):
            latest.unlink()
    return freed


def _is_filed(folder: RunFolder, known: Sequence[TrackedBug]) -> bool:
    try:
        is_copy = journal.COPY in read_ending(folder)  # its test has the same evidence
        if is_copy or (not folder.test.exists() and _replays_a_finding(folder, known)):
            return True
        violations = [part for bug in stored_bugs.read(folder) for part in bug.parts if not part.repeat]
    except (UserError, AttributeError, KeyError, TypeError, ValueError):  # damaged results
        return False
    return bool(violations) and all(storage.has_example_of(one, known) for one in violations)


def _replays_a_finding(run: RunFolder, known: Sequence[TrackedBug]) -> bool:
    """Return whether the run is a replay that showed only what the findings of its lock show. It has its own IDs."""
    scenario = read_if_intact(run.scenario)
    is_replay = scenario is not None and (scenario.reproduces is not None or has_story(run))
    own = (finding for finding in known if (finding.signature.system, finding.signature.library) == lock_of(run))
    shown = {(entry.claim, entry.diagnosis) for entry in bug_entry.read(run.path)}
    return is_replay and bool(shown) and shown <= {(finding.shown.claim, finding.shown.diagnosis) for finding in own}


def _had_found_a_bug(killed: RunFolder) -> bool:
    """Return whether a killed test has a checkpoint, or a case with a violation that it had yet to confirm."""
    return killed.test.is_file() or any(case.violated for case in StoredRun(killed).cases)


def _was_killed(folder: RunFolder, now: datetime) -> bool:
    state = StoredRun(folder).state
    if state is not RunState.UNKNOWN:
        return state is RunState.KILLED
    with contextlib.suppress(OSError):
        return max(path.lstat().st_mtime for path in folder.path.iterdir()) < (now - SILENCE).timestamp()
    return False


def _has_leftovers(folder: RunFolder) -> bool:
    path = folder.path.resolve()
    found, _ = leftovers.find(path)
    return any(one.folder is not None and one.folder.is_relative_to(path) for one in found)


def _trials(store: Path, runs: set[Path], before: datetime) -> Iterator[Path]:
    """Yield the old directories of `fencepost try`."""
    for path in sorted(store.glob("try-*/*/")):
        if path not in runs and _began(path.name) < before and StoredRun(RunFolder(path)).state is not RunState.RUNNING:
            yield path


def _is_abandoned(folder: Path, before: datetime) -> bool:
    """Return whether an old scratch directory belongs to no living process, and has nothing for `fencepost heal`."""
    try:
        runs = [RunFolder(path) for path in folder.glob("*/*/") if not path.parent.is_symlink()]
        if any(path.stat().st_mtime >= before.timestamp() for path in (folder, *(run.path for run in runs))):
            return False
    except OSError:  # its owner has just removed it
        return False
    in_use = any(StoredRun(run).state is RunState.RUNNING for run in (*runs, RunFolder(folder.parent)))
    return not in_use and not _has_leftovers(RunFolder(folder))


def _journals(store: Path, keep: int, before: datetime) -> Iterator[Path]:
    """Yield the old journals beyond the `keep` newest of each suite. Only the newest can be resumed."""
    for suite in sorted((store / journal.FOLDER).glob("*/")):
        folders = sorted(path.parent for path in suite.glob("*/journal.jsonl"))
        yield from (folder for folder in folders[:-keep] if _began(folder.name) < before)


def _size(folder: Path) -> int:
    size = 0
    for file in folder.rglob("*"):
        with contextlib.suppress(OSError):
            size += 0 if file.is_dir() else file.lstat().st_size
    return size


def _began(name: str) -> datetime:
    """Return the start time in a directory's name. An unexpected name counts as new, so it is never deleted."""
    try:
        return datetime.strptime(name[:20], STAMP).replace(tzinfo=UTC)
    except ValueError:
        return datetime.max.replace(tzinfo=UTC)
