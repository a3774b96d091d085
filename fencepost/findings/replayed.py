"""What the replay of a finding's example has shown in one suite run."""

from __future__ import annotations

from dataclasses import dataclass

from fencepost.findings.finding import Finding
from fencepost.findings.sightings import Sighting


@dataclass(frozen=True, slots=True)
class Replayed:
    """`run` is the run that reproduced the bug, or else the last. `reason` says why it neither failed nor passed."""

    run: Sighting | None = None
    reproduced: bool = False
    passed: bool = False
    reason: str = ""
    #: Whether the scenario no longer tests what the bug violates.
    withdrawn: bool = False
    #: Whether any run that shows the bug is a better example: this one is outdated, or may be unable to show it.
    is_unfit: bool = False
    #: If it passed: its clean runs, and the rate that they rule out.
    proof: str = ""

    def fixes(self, finding: Finding) -> bool:
        """Return whether the replay passed on code that has never shown the bug."""
        return self.passed and self.run is not None and not self.run.has_code_that_showed(finding)
