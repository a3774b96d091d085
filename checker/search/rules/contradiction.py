"""The result of a rule that refutes a history."""

from __future__ import annotations

from dataclasses import dataclass

from checker.search.calls import Call


@dataclass(frozen=True, slots=True)
class Contradiction:
    """Why `calls`, sorted by start, cannot be linearized.

    Together with the writes of their values, these calls alone are a counterexample.
    """

    reason: str
    calls: tuple[Call, ...]

    @classmethod
    def of(cls, reason: str, *calls: Call | None) -> Contradiction:
        cited = {call.start: call for call in calls if call is not None}
        return cls(reason, tuple(cited[start] for start in sorted(cited)))
