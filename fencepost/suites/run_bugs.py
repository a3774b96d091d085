"""Reads the bugs of stored runs, so that two builds can be compared bug by bug.

A test isolates the cause of each failure. In a scenario's run the active faults are partly chance, so its bugs are told
apart only by the checks that they fail.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

import msgspec

from fencepost import vocabulary
from fencepost.atomic_files import document
from fencepost.exits import Exit, UserError
from fencepost.findings.replaced_cases import is_replaced
from fencepost.locktest.results import result
from fencepost.locktest.results.result import LockTestResult, State
from fencepost.locktest.seeded_runs import name_of_test
from fencepost.results import same_bug
from fencepost.results.bug_marks import Mark
from fencepost.results.signature import lock_of
from fencepost.run_folder import RunFolder
from fencepost.store.index import Run
from fencepost.stored_results import results_of


@dataclass(frozen=True, slots=True)
class Bug:
    """A bug that showed in the directory `run`. `name` is its ID, or the claim that a scenario's run violated.

    `names` also has the IDs of its other symptoms, and `former` those that earlier releases gave it.
    """

    name: str
    claim: str
    sentence: str
    run: RunFolder
    names: frozenset[str]
    former: frozenset[str] = frozenset()
    cases: tuple[str, ...] = ()
    marks: tuple[Mark, ...] = ()
    #: Whether a search found it. Its `cases` are then periods, whose names say nothing about their faults.
    searched: bool = False
    #: The directory of the test's case that shows it, relative to `run`.
    example: str = ""

    @property
    def repro(self) -> Path:
        return RunFolder(self.run.path / self.example).repro

    def matches(self, other: Bug) -> bool:
        same_id = not self.names.isdisjoint(other.names | other.former)
        return same_bug.across_runs(self.marks, other.marks, same_id=same_id)

    def covers(self, other: Bug) -> bool:
        """Return whether `other` is this bug again, and no more severe."""
        return self.matches(other) and same_bug.gravity(other.claim) <= same_bug.gravity(self.claim)

    def entails(self, other: Bug) -> bool:
        """Return whether `other` is a search's sighting that a suite would file under this bug of a test."""
        if self.searched or not other.searched or lock_of(self.run) != lock_of(other.run):
            return False
        return same_bug.share_a_mark(self.marks, other.marks, random_run=True)

    def to_dict(self) -> dict[str, str]:
        return {"id": self.name, "claim": self.claim, "message": self.sentence, "run": str(self.run.path)}


def of_runs(runs: Iterable[Run]) -> list[Bug]:
    """Return every sighting of a bug in the runs."""
    return [bug for run in runs if run.violated for bug in _of_run(run)]


def distinct(bugs: Iterable[Bug]) -> tuple[Bug, ...]:
    kept: list[Bug] = []
    for bug in bugs:
        if not any(known.covers(bug) for known in kept):
            kept.append(bug)
    return tuple(kept)


def is_fixed(bug: Bug, runs: Iterable[Run]) -> bool:
    """Return whether a test among the runs shows that the bug is gone.

    All the bug's cases must pass. In a whole test that passed, one suffices, since a fix can remove the requests that
    the others aim at; so do the cases that replace one. A failure of a cluster can be a race, which one pass does not
    rule out.
    """
    if bug.searched or not bug.cases or any(name.startswith("cluster.") for name in bug.cases):
        return False
    for test in filter(None, map(_test_of, runs)):
        passed = {case.name for case in test.cases if case.state in (State.HELD, State.NOT_PROMISED)}
        whole = test.passed and not (test.only or test.left_out or test.failures)
        stored = msgspec.to_builtins(test)
        answered = any(name in passed or is_replaced(name, stored) for name in bug.cases)
        if passed.issuperset(bug.cases) or (whole and answered):
            return True
    return False


def is_superseded(replay: Run, runs: Iterable[Run]) -> bool:
    """Return whether the replay of a case found no request to aim at, and `repro` saw its call's cases pass instead."""
    if replay.exit_code != Exit.COVERAGE:
        return False
    tests = (_test_of(run) for run in runs if run.scenario == name_of_test(replay.scenario))
    return any(test.passed and test.only for test in filter(None, tests))


def _test_of(run: Run) -> LockTestResult | None:
    try:
        return None if run.path is None else result.read(run.path)
    except UserError:  # its results.json still has the violated claims
        return None


def _of_run(run: Run) -> Iterator[Bug]:
    if run.path is None:
        return
    folder = RunFolder(run.path)
    test = _test_of(run)
    if test is None:
        for claim in results_of(document(folder.results)).violated:
            yield Bug(claim, claim, vocabulary.capitalized(vocabulary.bug(claim)), folder, frozenset([claim]))
        return
    searched = test.search is not None
    for failure in test.failures:
        violations = [test.identify(part, folder) for part in failure.parts]
        ids = [part.id or found.signature.id for part, found in zip(failure.parts, violations, strict=True)]
        former = frozenset(name for found in violations for name in found.former_ids)
        marks = tuple(mark for part in failure.parts for mark in part.marks)
        yield Bug(
            ids[0],
            failure.violated,
            failure.sentence,
            folder,
            frozenset(ids),
            former,
            failure.cases,
            marks,
            searched,
            failure.folder or "",
        )
