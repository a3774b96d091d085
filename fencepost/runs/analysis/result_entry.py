"""The result of one run as plain data, which can be sent between processes and stored in a journal."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

from checker.verdict import Results
from fencepost.results.of_run import caveats
from fencepost.results.stored_results import results_of
from fencepost.runs.analysis.outcome import Status


@dataclass(frozen=True)
class SuiteRun:
    """One run of a suite, or the reason why it did not run.

    `results` is the run's `results.json`. `disturbed` is whether a fault took effect, or None if none was planned.
    `planted` is whether the scenario expects a violation. `known` is set if the run's violations do not fail the suite,
    because all their findings are accepted or not new; it lists the IDs of those findings. `variant` has the
    overrides that tell the run from the suite's other runs of its file, such as "nodes 5".
    """

    file: Path
    name: str
    status: Status
    message: str = ""
    results: Mapping[str, Any] | None = None
    seconds: float = 0.0
    disturbed: bool | None = None
    planted: bool = False
    known: str | None = None
    variant: str = ""

    @property
    def title(self) -> str:
        return f"{self.name} ({self.variant})" if self.variant else self.name

    @property
    def run(self) -> Mapping[str, Any]:
        """The `run` section of the results, with the seed and the run directory."""
        found = (self.results or {}).get("run")
        return found if isinstance(found, Mapping) else {}

    @cached_property
    def checked(self) -> Results:
        """The checker's results; they are empty if the run has none."""
        return results_of(self.results)

    @property
    def expected_violations(self) -> Sequence[str]:
        """The violated claims that the scenario's `expect` tolerates."""
        claims: Sequence[str] = self.run.get("expected_violations", ())
        return claims

    @property
    def folder(self) -> Path | None:
        folder = self.run.get("folder")
        return Path(folder) if isinstance(folder, str) else None

    @property
    def caveats(self) -> tuple[str, ...]:
        """What qualifies the verdict: exempted violations, skipped faults, library exceptions and vacuous claims."""
        return caveats(self.checked)

    def to_dict(self) -> dict[str, Any]:
        return {
            "file": str(self.file),
            "scenario": self.name,
            "variant": self.variant,
            "status": str(self.status),
            "message": self.message,
            "caveats": list(self.caveats),
            "seconds": round(self.seconds, 3),
            "results": self.results,
        }


Entry = SuiteRun  # its released name
