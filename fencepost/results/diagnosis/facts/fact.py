"""One line of `Seen`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from checker.history import Operation
from checker.timeline import NANOSECONDS

#: The start of a call is given if it took longer than this, since it may have taken effect at any time in between.
PROMPT_NS = 100_000_000


class Fact(NamedTuple):
    """What happened at a time (ns). `events` are indexes of the history, and `requests` those of the wire log."""

    time: int
    text: str
    events: tuple[int, ...] = ()
    requests: tuple[int, ...] = ()
    #: Whether a short entry may leave it out.
    context: bool = False


def invocations(calls: Iterable[Operation]) -> tuple[int, ...]:
    return tuple(call.index for call in calls)


def clock(time_ns: int) -> str:
    return f"{time_ns / NANOSECONDS:.3f} s"


def repeats(count: int, last_ns: int) -> str:
    """Return the words that end a folded line; nothing for a single event."""
    return f" ({count} times, until {clock(last_ns)})" if count > 1 else ""
