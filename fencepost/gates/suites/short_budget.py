"""Warns that a suite's `--for` is too short for a verdict, as soon as that is known, and says what would suffice."""

from __future__ import annotations

from collections.abc import Callable

from fencepost.campaigns.locktest.planning.time_needed import minutes
from fencepost.gates.suites.planning import Job, Plan
from fencepost.results.lock_test import LockTestResult


class ShortBudget:
    def __init__(self, plan: Plan, warn: Callable[[str], object]) -> None:
        self._plan = plan
        self._warn = warn
        self._advised_minutes = 0

    def check_plan(self, spent_s: float) -> None:
        """Warn if even the shortest run of each entry does not fit."""
        if self._plan.budget_s is not None and spent_s + self._plan.least_s() > self._plan.budget_s:
            self._advise(spent_s + self._plan.usual_s())

    def forecast(self, job: Job, needs_s: float) -> None:
        """Warn that a running test expects to need `needs_s`."""
        if (suite_s := self._suite_s(job, needs_s)) is not None:
            self._advise(suite_s)

    def tested(self, job: Job, test: LockTestResult) -> None:
        """Keep what a finished test has lacked, for the suite's last lines."""
        if test.needs_s is None:
            return
        if (suite_s := self._suite_s(job, test.needs_s)) is None:
            self._warn(f"the time was too short for a verdict; give this entry `for: {minutes(test.needs_s)}m`")
        else:
            self._plan.needs_minutes = max(self._plan.needs_minutes, minutes(suite_s))

    def _suite_s(self, job: Job, needs_s: float) -> float | None:
        """Return the budget whose share for the job is `needs_s`; None if the job's limit is not the suite's."""
        if self._plan.budget_s is None or not job.entry.budget_ns:
            return None
        shortage = needs_s / (job.entry.budget_ns / 1e9)
        return self._plan.budget_s * shortage if shortage > 1 else None

    def _advise(self, suite_s: float) -> None:
        if minutes(suite_s) > self._advised_minutes:
            self._advised_minutes = minutes(suite_s)
            self._warn(
                f"the time is probably too short for a verdict; a first estimate is --for {self._advised_minutes}m"
            )
