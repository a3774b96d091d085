"""The state that the planners of one `fencepost test` share."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from fencepost.campaigns.locktest.cases.case_scenario import Case
from fencepost.campaigns.locktest.judging import result_aggregation
from fencepost.campaigns.locktest.judging.omissions import Omissions, Skipped
from fencepost.campaigns.locktest.judging.run_log import RunLog
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.campaigns.locktest.planning import time_needed
from fencepost.campaigns.locktest.planning.agenda import Agenda
from fencepost.results.gap import Gap, Kind
from fencepost.results.lock_test import LockTestResult


@dataclass(frozen=True, slots=True)
class LockTestState:
    """What has run, what has yet to run, and what will not run."""

    log: RunLog = field(default_factory=RunLog)
    agenda: Agenda = field(default_factory=Agenda)
    omissions: Omissions = field(default_factory=Omissions)

    def skip(self, case: Case, reason: str, *, blocks: bool = True) -> None:
        """Take a case off the agenda. If that `blocks`, the test is incomplete."""
        self.agenda.close(case.name)
        self.omissions.not_run.append(Skipped(case, reason, blocks))

    def summarize(
        self,
        subject: LockUnderTest,
        folder: Path,
        server: str,
        seconds: float,
        ended: Sequence[Gap],
        tolerance: Tolerance,
    ) -> LockTestResult:
        """Return the result that the test has if it ends now, with its open cases left out."""
        omissions = replace(self.omissions, unfinished=dict(self.agenda.open))
        result = result_aggregation.summarize(subject, self.log, omissions, folder, server, seconds, ended, tolerance)
        was_stopped = any(gap.kind is not Kind.TOO_LITTLE for gap in ended)
        return result if was_stopped else time_needed.noted(result, self.agenda)
