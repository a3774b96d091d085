"""Says which promises of a lock had no chance, and what the empty cells of its table leave untested."""

from __future__ import annotations

from collections.abc import Iterator

from checker.chance_counts import LOST_LOCK, ONE_HOLDER, TOKENS, Chances, Count
from checker.promise_list import of_promises
from fencepost.results.fault_rows import CLIENT_KILLS, CLIENT_PAUSES, NO_FAULT, PARTITIONS, by_row, row_label

#: If more of a fault's challenged locks are blind, the reader is told which timeout would change that.
BLIND_SHARE_MAX = 0.25
#: A test shifts a client's clock before the acquire. That counts as no chance, but is not untested.
_LABELS = {"client clocks": "a clock jump of the current holder"}


def phrases(chances: Chances) -> Iterator[str]:
    """Yield phrases that follow "Not tested:"."""
    injected = by_row(chances)
    untested = [promise for promise, count in of_promises(chances).items() if not count]
    if rules := [promise.topic for promise in untested if promise.row is None]:
        yield ", ".join(rules)
    if absent := [promise.topic for promise in untested if promise.row and promise.row.value not in injected]:
        yield f"faults that did not occur: {', '.join(absent)}"
    survived = [row for row, counts in injected.items() if counts[ONE_HOLDER].chances]
    if elsewhere := [promise.topic for promise in untested if promise.topic in survived]:
        yield f"faults that were tried only on services other than the nodes: {', '.join(elsewhere)}"
    faults: dict[str, list[str]] = {}
    for row, counts in injected.items():
        for guarantee, count in counts.guarantees.items():
            if phrase := _phrase(row, guarantee, count):
                faults.setdefault(phrase, []).append(_LABELS.get(label := row_label(row), label))
    for phrase, rows in faults.items():
        yield phrase.format(", ".join(rows))


def _phrase(row: str, guarantee: str, count: Count) -> str | None:
    """Return the phrase for one cell, with a place for its fault; None if it leaves nothing untested."""
    if guarantee == ONE_HOLDER and count.timeout_s and count.blind - count.unpromised > BLIND_SHARE_MAX * count.calls:
        locks = "some locks" if count.chances else "a lock"
        return f"{locks} held through {{}}; a session timeout or lease of {count.timeout_s} s would outlast them"
    if count.chances or row == NO_FAULT:
        return None
    if guarantee == LOST_LOCK:  # other faults rarely take a lock from a live holder
        return "whether a holder notices a lock lost in {}" if row in (PARTITIONS, CLIENT_PAUSES) else None
    if guarantee == TOKENS:
        return "whether tokens keep growing across {}"
    if count.unpromised:
        return "a lock held through {}, which the lock does not promise to survive"
    return "the next holder of a lock after {}" if row == CLIENT_KILLS else "a lock held through {}"
