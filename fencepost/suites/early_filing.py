"""Files a suite run's bugs as they are confirmed, so that a kill or a full disk loses none.

These findings are provisional: the end of the suite run files its violations again, with all that it knows by then.
If it never gets there, the next run of the suite reports them (`findings.storage`).
"""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from fencepost.findings import storage
from fencepost.runs.results.outcome import Outcome, Status
from fencepost.runs.results.result_entry import Entry
from fencepost.suites import lock_test_failures
from fencepost.suites.entry_runner import entry_of


@dataclass(frozen=True, slots=True)
class EarlyFiling:
    """Writes to the directory `findings` for the suite run whose journal is named `suite`, from any process."""

    findings: Path
    suite: str

    def file(self, entries: Sequence[Entry]) -> storage.Update | None:
        """File the violations of finished runs, if there are any."""
        if not (violating := [entry for entry in entries if entry.status is Status.VIOLATION]):
            return None
        now = datetime.now(UTC).strftime(storage.TIME_FORMAT)
        return storage.update(self.findings, violating, now, self.suite, provisional=True)

    def __call__(self, checkpoint: Outcome) -> set[str]:
        """File the bugs of a running test. Return the bug IDs whose findings have a story. Raises OSError."""
        entry = entry_of(checkpoint.folder.scenario, checkpoint, 0.0)
        with tempfile.TemporaryDirectory(dir=checkpoint.folder.path, prefix=".filing-") as scratch:
            self.file(lock_test_failures.split(entry, Path(scratch)))
        return set()
