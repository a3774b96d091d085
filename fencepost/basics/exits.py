"""Exit codes, and the exceptions that end a command."""

from __future__ import annotations

from collections.abc import Iterable
from enum import IntEnum


class Exit(IntEnum):
    """The exit codes of all commands."""

    VALID = 0
    VIOLATED = 1
    UNKNOWN = 2
    COVERAGE = 3
    BAD_INPUT = 254
    HARNESS = 255


#: Precedence when combining runs, lowest first. Nothing hides a violation, and a run that did not happen (a harness
#: failure or a bad file) is worse than one without a verdict.
_DOMINANCE = (Exit.VALID, Exit.COVERAGE, Exit.UNKNOWN, Exit.BAD_INPUT, Exit.HARNESS, Exit.VIOLATED)


def worst(codes: Iterable[Exit]) -> Exit:
    """Return the code with the highest precedence, or VALID if there are none."""
    return max(codes, key=_DOMINANCE.index, default=Exit.VALID)


class UserError(Exception):
    """A mistake that the user can fix. The message says what is wrong and where."""


class Finished(Exception):
    """Ends a command with an exit code."""

    def __init__(self, code: int) -> None:
        super().__init__(code)
        self.code = code
