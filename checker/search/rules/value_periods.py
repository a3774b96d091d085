"""Decides, for an object that holds one value at a time, whether the values can have been held in disjoint periods.

A value's period, called a *reign* here, lasts from one overwriting write, or the start of the history, to the next. It
passes through versions: a cas or an append derives each from the previous one. The calls that read a version or produce
the next belong to the reign. If every value is written once, all of this is known, and two conditions remain:

1. The versions of a reign are ordered. No call may end before the start of a call that precedes it in that order.
2. Reigns do not overlap: two reigns cannot each have a call that ended before one of the other's started.

These conditions suffice (Gibbons & Korach 1997, for registers, whose reigns have one version). Take the earliest end
and the latest start among a reign's calls. Every call of the reign overlaps the span between the two, so all can take
effect there, in any order that condition 1 allows. If the earliest end precedes the latest start, the reign must fill
that span; otherwise it fits into a single moment between them. Disjoint spans can be sorted, and each single moment can
be placed outside all spans unless its range lies within one.

An append that no read shows must come after the last read of a reign, that is, at any moment outside the spans. It is
therefore treated as a reign of its own.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from checker.search.calls import Call
from checker.search.rules.contradiction import Contradiction

#: A position before the history, at which the initial value counts as written.
START = -1


@dataclass(slots=True)
class ValuePeriod:
    """The period in which an object holds one value, from one overwriting write to the next.

    `blocks` groups the period's calls: the groups are ordered, but the calls within a group are not. `initial` is true
    if the period began at the start of the history. `witness` is a read that links the writes to this period, if their
    own values do not. `unseen` is true if the period is a single write that no read observed.
    """

    name: str
    blocks: list[list[Call]] = field(default_factory=list)
    initial: bool = False
    witness: Call | None = None
    unseen: bool = False

    def shown(self, *calls: Call | None) -> list[Call | None]:
        """Return the calls for a finding to cite.

        If any is a write, add `witness`, the read that shows that the write belongs to this period.
        """
        return [*calls, self.witness] if any(call and call.result is None for call in calls) else [*calls]


@dataclass(slots=True)
class _Span:
    """The interval between the earliest end and the latest start of the calls in one value's period.

    `fills` is true if the earliest end precedes the latest start. The period must then cover the whole interval.
    """

    reign: ValuePeriod
    low: int
    high: int
    fills: bool


def judge(reigns: Sequence[ValuePeriod]) -> bool | Contradiction:
    """Return True if the values' periods can be ordered without overlap, or else the contradiction."""
    spans = []
    for reign in reigns:
        wrong = _disorder(reign)
        if wrong is not None:
            return wrong
        first_end = START if reign.initial else min(call.end for block in reign.blocks for call in block)
        last_start = max((call.start for block in reign.blocks for call in block), default=START)
        fills = first_end < last_start
        spans.append(_Span(reign, *((first_end, last_start) if fills else (last_start, first_end)), fills))
    filled = sorted((span for span in spans if span.fills), key=_low)
    for one, other in pairwise(filled):
        if one.high > other.low:
            return _overlap(one.reign, other.reign)
    moments = sorted((span for span in spans if not span.fills), key=_low)
    place = 0
    for moment in moments:
        while place < len(filled) and filled[place].low < moment.low:
            place += 1
        if place and moment.high < filled[place - 1].high:
            return _overlap(filled[place - 1].reign, moment.reign)
    return True


def _low(span: _Span) -> int:
    return span.low


def _disorder(reign: ValuePeriod) -> Contradiction | None:
    latest: Call | None = None
    for block in reign.blocks:
        for call in block:
            if latest is not None and call.end < latest.start:
                reason = f"the values show that {latest.brief()} came first, but it began after {call.brief()} ended"
                return Contradiction.of(reason, *reign.shown(latest, call))
        for call in block:
            if latest is None or call.start > latest.start:
                latest = call
    return None


def _overlap(one: ValuePeriod, other: ValuePeriod) -> Contradiction:
    """Explain why the periods of two values overlap. Cite as few calls as possible, and prefer reads."""
    if other.initial:
        one, other = other, one
    ones, others = ([call for block in reign.blocks for call in block] for reign in (one, other))
    for outer, inner, around, between in ((ones, others, one, other), (others, ones, other, one)):
        first = START if around.initial else min(call.end for call in outer)
        last = max(call.start for call in outer)
        amid = [call for call in inner if first < call.start and call.end < last]
        if amid:
            # One call of one reign lies between two calls of the other.
            call = max(amid, key=_latest_read)
            before = max((one for one in outer if one.end < call.start), key=_latest_read, default=None)
            after = min((one for one in outer if one.start > call.end), key=_earliest_read)
            return Contradiction.of(_words(around, between), *around.shown(before, after), *between.shown(call))
    calls = [
        *one.shown(min(ones, key=_end), max(ones, key=_start)),
        *other.shown(min(others, key=_end), max(others, key=_start)),
    ]
    return Contradiction.of(_words(one, other), *calls)


def _words(around: ValuePeriod, between: ValuePeriod) -> str:
    if between.unseen:
        return f"{between.name} took effect, but a later read doesn't show it"
    since = "there at the start" if around.initial else "written once"
    return f"{around.name} was {since}, and was read before and after {between.name}"


def _latest_read(call: Call) -> tuple[bool, int]:
    """Rank calls for citing: reads above writes, and later calls above earlier ones."""
    return call.result is not None, call.start


def _earliest_read(call: Call) -> tuple[bool, int]:
    return call.result is None, call.start


def _end(call: Call) -> int:
    return call.end


def _start(call: Call) -> int:
    return call.start
