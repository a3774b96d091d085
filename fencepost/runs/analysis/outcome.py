"""The outcome of a run: the checker's results, and any harness failure or interruption."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from checker.verdict import Results, Verdict
from fencepost.basics.exits import Exit
from fencepost.basics.run_folder import RunFolder
from fencepost.results.gap import Kind
from fencepost.results.of_run import EXPECTED, as_expected, result_of
from fencepost.results.result import Result
from fencepost.scenario import Scenario


class Status(StrEnum):
    """How a suite classifies a run."""

    PASSED = "passed"
    VIOLATION = "violation"
    #: The scenario expects a violation, and the run did not show it.
    UNMET = "expectation-not-met"
    COVERAGE = "coverage"
    UNKNOWN = "unknown"
    HARNESS = "harness"
    BAD_FILE = "bad-file"
    NOT_RUN = "not-run"

    @staticmethod
    def of(result: Result) -> Status:
        """Return the name of a run's exit code."""
        kinds = {gap.kind for gap in result.blocking}
        # An interrupted run might still have shown its violation.
        if result.exit is Exit.UNKNOWN and Kind.UNMET in kinds and Kind.INCOMPLETE not in kinds:
            return Status.UNMET
        return _STATUSES[result.exit]


_STATUSES = {
    Exit.VALID: Status.PASSED,
    Exit.VIOLATED: Status.VIOLATION,
    Exit.UNKNOWN: Status.UNKNOWN,
    Exit.COVERAGE: Status.COVERAGE,
    Exit.BAD_INPUT: Status.BAD_FILE,
    Exit.HARNESS: Status.HARNESS,
}


@dataclass(frozen=True, slots=True)
class Outcome:
    """How a run ended.

    `results` is None if nothing could be checked. `failure` describes a harness failure. `interrupted` names the
    signal, and `enough` the violation, that stopped the workload early. `late_signal` names a signal that arrived after
    the verdict and does not change it.
    """

    scenario: Scenario
    folder: RunFolder
    results: Results | None
    failure: str | None = None
    interrupted: str | None = None
    enough: str | None = None
    late_signal: str | None = None
    #: What a script's steps and faults did, as the lines of a table.
    steps: tuple[str, ...] = ()
    #: How much the run did, for its last line.
    extent: str = ""

    @property
    def signal(self) -> str | None:
        """The name of the signal that the user sent during the run, if any. No further runs should then start."""
        return self.interrupted or self.late_signal

    @property
    def result(self) -> Result:
        return result_of(self.results, self.failure, self.interrupted)

    @property
    def exit(self) -> Exit:
        return self.result.exit

    @property
    def verdict(self) -> Verdict:
        return self.result.verdict

    @property
    def cut_short(self) -> bool:
        """Whether a signal ended the run before it had shown a violation."""
        return self.interrupted is not None and (self.results is None or self.results.verdict is not Verdict.INVALID)

    @property
    def in_suite(self) -> Result:
        """The result, compared with the scenario's expectation."""
        if self.results is None:
            return self.result
        return as_expected(self.result, self.results, self.scenario.expect)

    @property
    def expected(self) -> bool:
        """Whether the run met its scenario's expectation."""
        return self.status is Status.PASSED

    @property
    def status(self) -> Status:
        return Status.of(self.in_suite)

    def to_dict(self) -> dict[str, Any]:
        """Return the content of `results.json` and `run --json`: the checker's results plus a `run` section."""
        results = NOTHING_CHECKED if self.results is None else self.results.to_dict()
        return {
            **results,
            "verdict": str(self.verdict),
            "run": {
                "scenario": self.scenario.name,
                "seed": self.scenario.seed,
                "faults": sorted({spec.fault for spec in self.scenario.nemesis}),
                "folder": str(self.folder.path),
                "exit_code": int(self.exit),
                "expected": self.expected,
                "expected_violations": [bug.claim for bug in self.in_suite.bugs if bug.tolerated == EXPECTED],
                "interrupted": self.interrupted,
                "stopped_at": self.enough,
                "failure": self.failure,
            },
        }


NOTHING_CHECKED: dict[str, Any] = {
    "verdict": str(Verdict.UNKNOWN),
    "claims": {},
    "operations": {"ok": 0, "fail": 0, "info": 0},
    "coverage": {},
    "seconds": 0.0,
    "warnings": [],
}
