"""What the replay of a finding's example has shown in one suite run."""

from __future__ import annotations

from dataclasses import dataclass

from fencepost.findings.finding import Finding
from fencepost.findings.sightings import Sighting


@dataclass(frozen=True, slots=True)
class Replayed:
    """`run` is the replay's last run, or None if it had none. `reason` says why it neither failed nor passed."""

    run: Sighting | None = None
    reproduced: bool = False
    passed: bool = False
    reason: str = ""

    def fixes(self, finding: Finding) -> bool:
        """Return whether the replay passed on code that has never shown the bug."""
        if not self.passed or self.run is None:
            return False
        return not any(night.seen and self.run.has_code_of(night) for night in finding.nights)
