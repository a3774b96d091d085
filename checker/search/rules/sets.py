"""Decides linearizability of a grow-only set whose values were each added once.

Reads show growing sets, so they are ordered by size, and a read's new values were added since the previous read. No
call may end before the start of a call that precedes it in this order.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from checker.grouping import grouped
from checker.search.calls import Call
from checker.search.models import Model, hashable
from checker.search.rules.contradiction import Contradiction


def decide(calls: Sequence[Call], _: Model) -> bool | Contradiction | None:
    """Decide a set's history; see `checker.search.rules.decide`."""
    adds: dict[Any, Call] = {}
    for call in calls:
        if call.f == "add":
            if adds.setdefault(hashable(call.value), call) is not call:
                return None
        elif call.f != "read":
            return None
    answered = (call for call in calls if call.f == "read" and call.outcome == "ok")
    shown = grouped(answered, lambda call: frozenset(map(hashable, call.result or ())))
    latest: Call | None = None
    before: frozenset[Any] = frozenset()
    witness: Call | None = None
    for values in sorted(shown, key=len):
        reads = shown[values]
        if strange := [value for value in values if value not in adds]:
            return Contradiction.of(f"{strange[0]!r} was read, but never added", reads[0])
        if not before <= values:
            return Contradiction.of(
                "two reads returned sets of which neither contains the other", shown[before][0], reads[0]
            )
        for block in ([adds[value] for value in values - before], reads):
            if wrong := _late(block, latest, witness, reads[0]):
                return wrong
            latest = max([*block, *([latest] if latest else [])], key=_start, default=None)
        before, witness = values, reads[0]
    return _late([call for value, call in adds.items() if value not in before], latest, witness) or True


def _late(block: Sequence[Call], latest: Call | None, *witnesses: Call | None) -> Contradiction | None:
    """Return a contradiction if any call in `block` ended before `latest` started. `latest` must precede them all."""
    for call in block:
        if latest is not None and call.end < latest.start:
            reason = f"the values show that {latest.brief()} came first, but it began after {call.brief()} ended"
            return Contradiction.of(reason, latest, call, *witnesses)
    return None


def _start(call: Call) -> int:
    return call.start
