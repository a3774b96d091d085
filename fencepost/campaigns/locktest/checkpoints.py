"""Stores a test's bugs as they are confirmed, so that a kill or a full disk does not lose them.

A checkpoint is the `test.json` of the test so far, marked as incomplete, with the entries of its bugs. `results.json`
is left to the end, because it tells a finished test from a running or killed one.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Collection, Hashable, Mapping
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.pages import bug_entries
from fencepost.results.lock_test import LockTestResult, write_test
from fencepost.results.of_test import merged
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario import Scenario, schema
from fencepost.scenario.writer import dump_repro

logger = logging.getLogger(__name__)

UNFINISHED = "the test has not finished: it is still running, or was killed"


class Filed(NamedTuple):
    """What a suite knows about a test's bugs, by bug ID: which have a story, and the directories of their findings."""

    told: Collection[str] = ()
    findings: Mapping[str, Path] = {}
    #: By ID: the first example of each open bug that has made this cluster unsafe in an earlier suite run.
    earlier: Mapping[str, Path] = {}


#: Files the bugs of a checkpoint as findings.
FileBugs = Callable[[Outcome], Filed]


class Checkpoints:
    def __init__(self, scenario: Scenario, folder: RunFolder, file_bugs: FileBugs | None = None) -> None:
        self.scenario = scenario
        self._folder = folder
        self._file_bugs = file_bugs
        self._stored = set[Hashable]()
        self._writing = threading.Lock()
        self._is_closed = False
        self.filed = Filed()

    def is_due(self, so_far: LockTestResult) -> bool:
        # A further ID of a known bug would be reduced again, unless the suite is asked about it.
        has_further_ids = bool(self.filed.told) and any(part.id not in self._stored for part in so_far.parts)
        return has_further_ids or not _symptoms(so_far) <= self._stored

    def store(self, so_far: LockTestResult, *, even_if_known: bool = False) -> None:
        """Write and file a checkpoint. A failure is only logged, since the end of the test tries again."""
        with self._writing:
            if self._is_closed or not (even_if_known or self.is_due(so_far)):
                return
            try:
                self._write(replace(so_far, problems=[UNFINISHED], summary=""))
            except Exception:
                logger.exception("the bugs found so far could not be stored")
            else:
                self._stored |= _symptoms(so_far) | {part.id for part in so_far.parts}

    def close(self) -> None:
        """Wait for a thread that is storing a checkpoint, which would otherwise overwrite the final result."""
        with self._writing:
            self._is_closed = True

    def _write(self, so_far: LockTestResult) -> None:
        folder = self._folder
        schema.write_linked(folder.repro, dump_repro(self.scenario))
        bug_entries.store(so_far, folder.path)
        write_test(folder, so_far)
        if self._file_bugs is not None:
            self.filed = self._file_bugs(Outcome(self.scenario, folder, merged(so_far, [])))


def _symptoms(test: LockTestResult) -> set[Hashable]:
    """Return what can make a finding. Many cases show one bug, and a checkpoint for each would slow the test down."""
    return {
        (bug.id, part.violated, part.diagnosis and part.diagnosis.name, part.needs.move)
        for bug in test.failures
        for part in bug.parts
    }
