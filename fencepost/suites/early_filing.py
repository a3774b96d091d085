"""Files a suite run's bugs as they are confirmed, so that a kill or a full disk loses none.

These findings are provisional: the end of the suite run files its violations again, with all that it knows by then.
If it never gets there, the next run of the suite reports them (`findings.storage`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from fencepost.findings import storage
from fencepost.findings.example import has_story
from fencepost.findings.replayed import Replayed
from fencepost.locktest.checkpoints import Filed
from fencepost.run_folder import RunFolder
from fencepost.runs.results.outcome import Outcome
from fencepost.runs.results.result_entry import Entry
from fencepost.suites.entry_runner import entry_of


@dataclass(frozen=True, slots=True)
class EarlyFiling:
    """Writes to the directory `findings` for the suite run whose journal is named `suite`, from any process."""

    findings: Path
    suite: str
    replays: Mapping[str, Replayed] = field(default_factory=dict)

    def file(self, entries: Sequence[Entry]) -> storage.Update:
        """File the violations of finished runs, and the findings that their replays have reproduced."""
        now = datetime.now(UTC).strftime(storage.TIME_FORMAT)
        return storage.update(self.findings, entries, now, self.suite, provisional=True, replays=self.replays)

    def __call__(self, checkpoint: Outcome) -> Filed:
        """File the bugs of a running test or a checked run, and return their findings. Raises OSError."""
        update = self.file([entry_of(checkpoint.folder.scenario, checkpoint, 0.0)])
        reproduced = {name for name, replay in self.replays.items() if replay.reproduced} - update.news.keys()
        told = {name for name in reproduced if has_story(RunFolder(self.findings / name))}
        names = {shown.bug_id: shown.finding for of_run in update.shown.values() for shown in of_run}
        directories = {bug: self.findings / name for bug, name in names.items()}
        return Filed({bug for bug, name in names.items() if name in told}, directories)
