"""What a result leaves open: every reason why a command has no verdict, or why its pass says less than it seems to."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from fencepost.basics.exits import Exit


class Kind(Enum):
    """The label that a reader sees, and the exit code. A summary lists the kinds in this order."""

    #: How the test went. It asks nothing of the reader, so only `-v` and the reports have it.
    DETAIL = "Detail", Exit.VALID
    NOTE = "Note", Exit.VALID
    #: The lock failed a check in a way that it does not promise to avoid.
    KNOWN_LIMIT = "Known limit", Exit.VALID
    SKIPPED = "Skipped", Exit.VALID
    NOT_TESTED = "Not tested", Exit.VALID
    #: An audit's runs ended as expected, but do not show that the release may ship.
    WARNING = "Warning", Exit.COVERAGE
    #: What a pass requires did not happen.
    TOO_LITTLE = "Too little tested", Exit.COVERAGE
    #: The evidence allows both a violation and a pass.
    UNDECIDED = "Undecided", Exit.UNKNOWN
    #: The scenario expects a violation, and the run did not show it.
    UNMET = "Not as expected", Exit.UNKNOWN
    NOT_RUN = "Not run", Exit.UNKNOWN
    INCOMPLETE = "Incomplete", Exit.UNKNOWN
    #: A sanity check failed, so the passes may be empty.
    UNTRUSTED = "Not trustworthy", Exit.UNKNOWN
    BAD_FILE = "Bad file", Exit.BAD_INPUT
    FAILED = "Fencepost failed", Exit.HARNESS

    def __init__(self, label: str, code: Exit) -> None:
        self.label = label
        self.exit = code

    @staticmethod
    def of(code: int) -> Kind:
        """Return the kind for a command that ended early with this exit code."""
        kinds = (Kind.TOO_LITTLE, Kind.BAD_FILE, Kind.FAILED)
        return next((kind for kind in kinds if kind.exit == code), Kind.INCOMPLETE)


@dataclass(frozen=True, slots=True)
class Gap:
    """`reason` is a phrase that follows the kind's label, as in "Not tested: a lock held through node kills"."""

    kind: Kind
    reason: str
    #: Whether the user has accepted it. It then leaves the verdict open, but does not fail the command.
    tolerated: bool = False
    #: The check that it leaves open, if it is about one.
    claim: str = ""

    def __str__(self) -> str:
        return self.reason if self.kind in (Kind.DETAIL, Kind.NOTE) else f"{self.kind.label.lower()}: {self.reason}"

    @property
    def exit(self) -> Exit:
        return Exit.VALID if self.tolerated else self.kind.exit

    @property
    def blocks(self) -> bool:
        """Whether it keeps the result from passing."""
        return self.exit is not Exit.VALID
