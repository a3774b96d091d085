"""Builds the findings of the model search."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from checker.search.calls import Call
from checker.search.rules import Contradiction
from checker.search.wgl import SearchResult
from checker.verdict import Finding, Verdict

CLAIM = "linearizable"

#: Operations named in a finding.
CITED_MAX = 8


def of_contradiction(key: Any, calls: Sequence[Call], contradiction: Contradiction) -> Finding:
    """Return the finding for a key that a polynomial-time rule proved not to be linearizable."""
    lines = [f"{_of(key)}no order of the {len(calls)} operations fits the model: {contradiction.reason}"]
    lines += [f"- {call.describe()}" for call in contradiction.calls[:CITED_MAX]]
    if more := contradiction.calls[CITED_MAX:]:
        lines.append(f"- and {len(more)} more")
    data = {
        "kind": "contradiction",
        "reason": contradiction.reason,
        "operations": [call.start for call in contradiction.calls],
    }
    return _finding(key, Verdict.INVALID, "\n".join(lines), data)


class StateRepr(str):
    """The repr of a state from the search subprocess. It prints like the state itself."""

    def __repr__(self) -> str:
        return str(self)


def of_search(key: Any, calls: Sequence[Call], found: SearchResult) -> Finding:
    """Return the finding for a key whose search found no valid order."""
    lines = [f"{_of(key)}no order of the {len(calls)} operations fits the model"]
    if found.stuck is not None:
        lines[0] += f"; the longest valid prefix has {len(found.order)}"
        lines += [f"- {calls[number].describe()}: then" for number in found.order[1 - CITED_MAX :]]
        lines.append(f"- {calls[found.stuck].describe()}: cannot come next; the state was {found.state!r}")
    data = {
        "kind": "no-order",
        "stuck": None if found.stuck is None else calls[found.stuck].start,
        "order": [calls[number].start for number in found.order[1 - CITED_MAX :]],
    }
    return _finding(key, Verdict.INVALID, "\n".join(lines), data)


def undecided(key: Any, calls: Sequence[Call], found: SearchResult, reason: str) -> Finding:
    """Return the finding for a key whose search ran out of budget."""
    message = (
        f"{_of(key)}not decided: {reason}. {found.configurations} configurations were tried;"
        f" the longest order that fits has {len(found.order)} of {len(calls)} operations"
    )
    data = {"kind": "budget", "reason": reason, "reached": len(found.order), "operations": len(calls)}
    return _finding(key, Verdict.UNKNOWN, message, data)


def _finding(key: Any, verdict: Verdict, message: str, data: dict[str, Any]) -> Finding:
    return Finding(CLAIM, verdict, message, None if key is None else str(key), data=data)


def _of(key: Any) -> str:
    """Return the prefix "key K: " for a message, or "" if the history has no keys."""
    return "" if key is None else f"key {key!r}: "
