"""One run of a case."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

import checker
from fencepost.locktest.cases.case_scenario import Case
from fencepost.locktest.cases.requirements import Evidence
from fencepost.runs.results.outcome import Outcome


@dataclass(frozen=True)
class Attempt:
    """One run of a case."""

    case: Case
    outcome: Outcome
    history: checker.History | None
    seconds: float

    @property
    def violated(self) -> tuple[str, ...]:
        return () if self.outcome.results is None else self.outcome.results.violated

    @property
    def unmet(self) -> str | None:
        """Why a run without a violation did not reach the situation that its case requires; None if it did."""
        return None if self.violated else self.missed

    @cached_property
    def missed(self) -> str | None:
        if self.history is None or self.outcome.results is None:
            return None
        return self.case.unmet(Evidence(self.history, self.outcome.results, self.outcome.folder.wire))
