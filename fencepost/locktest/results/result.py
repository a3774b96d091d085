"""The result of `fencepost test` as plain data: the content of `test.json`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from enum import StrEnum
from pathlib import Path

import msgspec

from fencepost.exits import UserError

FILE = "test.json"
#: Stands for both the fault and the claim in the checks of `fencepost try`.
BASICS = "basic use"


class State(StrEnum):
    """The outcome of a test case, or of one guarantee under one fault. Members are ordered from best to worst."""

    NOT_EXERCISED = "not exercised"
    HELD = "held"
    NOT_PROMISED = "not promised"
    UNKNOWN = "unknown"
    ERROR = "error"
    BROKEN = "broken"

    @staticmethod
    def worst(states: Iterable[State]) -> State:
        return max(states, key=list(State).index, default=State.NOT_EXERCISED)


class CaseResult(msgspec.Struct, frozen=True):
    """The result of one case.

    `folder` is the case's run directory, relative to the test's directory. It is None for the checks of `fencepost
    try`, which have no run.
    """

    name: str
    fault: str
    title: str
    state: State
    reason: str = ""
    guarantees: dict[str, State] = {}
    seconds: float = 0
    folder: str | None = None
    caveats: tuple[str, ...] = ()


class Failure(msgspec.Struct, frozen=True):
    """One bug: the violating cases that share a cause.

    `title`, `message` and `folder` come from the run that confirmed the violation.
    """

    claim: str
    request: str | None
    title: str
    message: str
    cases: tuple[str, ...]
    folder: str | None = None

    @property
    def headline(self) -> str:
        return f"{self.claim} is broken" + (f" at {self.request}" if self.request else "")


class LockTestResult(msgspec.Struct, frozen=True):
    """The result of `fencepost test`.

    `guarantees` maps fault to claim to state. `protocol` lists the requests that the client sent in each situation
    (`fencepost.locktest.cases.baseline_cases`), and `problems` says why the test is incomplete.
    """

    library: str
    server: str
    verdict: str
    exit_code: int
    seconds: float
    folder: str
    guarantees: dict[str, dict[str, State]]
    failures: list[Failure]
    problems: list[str]
    notes: list[str]
    protocol: dict[str, list[str]]
    cases: list[CaseResult]

    @property
    def passed(self) -> bool:
        return self.exit_code == 0

    @property
    def claims(self) -> list[str]:
        return list(next(iter(self.guarantees.values()), ()))

    @property
    def tally(self) -> str:
        counts = Counter(case.state for case in self.cases)
        return ", ".join(f"{counts[state]} {state}" for state in reversed(State) if counts[state])


def read(folder: Path) -> LockTestResult | None:
    """Return the result of the `fencepost test` stored in `folder`, or None if it holds none. Raises UserError."""
    try:
        return msgspec.json.decode((folder / FILE).read_bytes(), type=LockTestResult)
    except (FileNotFoundError, NotADirectoryError):
        return None
    except (OSError, msgspec.DecodeError) as problem:
        raise UserError(f"{folder / FILE} cannot be read: {problem}") from problem
