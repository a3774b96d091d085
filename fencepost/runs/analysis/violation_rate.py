"""Aggregates repeated runs of one scenario into a violation rate."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import Any

from cluster.plurals import counted
from fencepost.basics import vocabulary
from fencepost.basics.exits import Exit
from fencepost.runs.analysis.outcome import Outcome


@dataclass(frozen=True, slots=True)
class Repetition:
    """The outcomes of up to `times` runs. There are fewer after an interrupt, or after the error in `stopped`."""

    times: int
    outcomes: tuple[Outcome, ...]
    stopped: str | None = None

    @property
    def violated(self) -> int:
        return sum(outcome.exit is Exit.VIOLATED for outcome in self.outcomes)

    @property
    def claims(self) -> Counter[str]:
        """The number of runs that violated each claim."""
        return Counter(
            claim for outcome in self.outcomes if outcome.results is not None for claim in outcome.results.violated
        )

    def describe(self) -> str:
        if not self.outcomes:
            return "no run took place"
        share = self.violated / len(self.outcomes)
        rate = f"{self.violated} of {counted(len(self.outcomes), 'run')} failed a check ({share:.0%})"
        claims = ", ".join(f"{vocabulary.check(claim)} {count}" for claim, count in self.claims.most_common())
        failed = sum(outcome.exit is Exit.HARNESS for outcome in self.outcomes)
        summary = rate + (f": {claims}" if claims else "") + (f"; Fencepost failed in {failed}" if failed else "")
        return summary + (f"; no further run could start: {self.stopped}" if self.stopped else "")

    def to_dict(self) -> dict[str, Any]:
        return {
            "times": self.times,
            "runs": len(self.outcomes),
            "violated": self.violated,
            "claims": dict(self.claims),
            "stopped": self.stopped,
            "results": [outcome.to_dict() for outcome in self.outcomes],
        }
