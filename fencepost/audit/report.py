"""What an audit says: what got worse and better, what was tested too little, and what not at all."""

from __future__ import annotations

import platform
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import checker
from checker.claims.coverage import FAULT_KINDS
from fencepost import version
from fencepost.runs.outcome import Status
from fencepost.suites.comparison import Change, Row
from fencepost.suites.suite import Summary

#: https://github.com/in-toto/attestation/blob/main/spec/predicates/test-result.md
PREDICATE = "https://in-toto.io/attestation/test-result/v0.1"


@dataclass(frozen=True, slots=True)
class Subject:
    """What is released, by its sum."""

    name: str
    sha256: str


@dataclass(frozen=True, slots=True)
class Audit:
    """`rows` compare with the last release, if there was one to compare with. `ran`: versions and places, as the runs
    have recorded them; the subject is only what the user says that they stand for."""

    subject: Subject
    summary: Summary
    rows: Sequence[Row]
    baseline: str | None
    seed: int
    ran: Sequence[str]

    @property
    def headline(self) -> str:
        worse = sum(row.change is Change.WORSE for row in self.rows)
        if worse:
            return f"{self.subject.name} got worse in {worse} of {len(self.rows)} scenarios"
        if self.result == "PASSED":
            return f"{self.subject.name} passed"
        return f"{self.subject.name} {'failed' if self.result == 'FAILED' else 'was tested too little'}"

    @property
    def result(self) -> str:
        """In in-toto's words. A planted bug that was not found makes it no pass: others may have been missed, too."""
        if any(entry.status is Status.VIOLATION for entry in self.summary.entries):
            return "FAILED"
        return "PASSED" if not self.summary.exit else "WARNED"

    @property
    def planted(self) -> list[tuple[str, bool]]:
        """Bugs that were planted, and whether they were found."""
        return [(entry.name, entry.status is Status.PASSED) for entry in self.summary.entries if entry.planted]

    @property
    def untested(self) -> list[str]:
        """What no run looked at: claims, and kinds of faults of which none took effect."""
        results = [entry.results for entry in self.summary.entries if entry.results is not None]
        claims = {name for one in results for name in one.get("claims") or {}}
        covered = {name for one in results for name, count in (one.get("coverage") or {}).items() if count}
        kinds = sorted(set(FAULT_KINDS) - covered)
        return [
            *(f"the claim {name}" for name in checker.CLAIMS if name not in claims),
            *(f"faults of {name.replace('_', ' ')}" for name in kinds),
        ]

    @property
    def facts(self) -> Mapping[str, str]:
        return {
            "sha256": self.subject.sha256,
            "what ran": "; ".join(self.ran) or "nothing",
            "compared with": self.baseline or "nothing",
            "suite, seed": f"{self.summary.name}, {self.seed}",
            "runs": str(len(self.summary.entries)),
            "Fencepost": version.own(),
            "machine": platform.platform(),
        }

    def statement(self, sums: str, sums_name: str) -> dict[str, Any]:
        """In in-toto's form; the evidence is its configuration, by the sum of all sums."""

        def named(*statuses: Status) -> list[str]:
            return sorted({entry.name for entry in self.summary.entries if entry.status in statuses})

        return {
            "_type": "https://in-toto.io/Statement/v1",
            "subject": [{"name": self.subject.name, "digest": {"sha256": self.subject.sha256}}],
            "predicateType": PREDICATE,
            "predicate": {
                "result": self.result,
                "configuration": [{"name": sums_name, "digest": {"sha256": sums}}],
                "passedTests": named(Status.PASSED),
                "warnedTests": named(Status.COVERAGE, Status.UNKNOWN, Status.UNMET, Status.NOT_RUN, Status.HARNESS),
                "failedTests": named(Status.VIOLATION, Status.BAD_FILE),
                "ran": list(self.ran),
                "gotWorse": [row.scenario for row in self.rows if row.change is Change.WORSE],
                "distrust": list(self.summary.distrust),
                "untested": self.untested,
            },
        }
