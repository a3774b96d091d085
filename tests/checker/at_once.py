"""Whether grants can have been in force as a lock promises, by trying every moment at which each can have begun: the
yardstick for locks that several may have at once, for a few grants of a few nanoseconds."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from checker.lock.token_order_exclusion import Hold, Moment

#: From when until when a grant was in force, and whether it was only asked for beside others.
Span = tuple[Moment, Moment, bool]
#: Whether those that were in force at one moment may have been.
Allowed = Callable[[Sequence[Span]], bool]


def permits(count: int) -> Allowed:
    return lambda spans: len(spans) <= count


def readers_and_writers(spans: Sequence[Span]) -> bool:
    return len(spans) <= 1 or all(shared for _, _, shared in spans)


def possible(holds: Sequence[Hold], allowed: Allowed, moments: Sequence[Moment]) -> bool:
    """`moments` are all that there are."""
    return _placed((), list(holds), allowed, moments)


def _placed(spans: tuple[Span, ...], left: list[Hold], allowed: Allowed, moments: Sequence[Moment]) -> bool:
    if not left:
        return True
    hold, *others = left
    for begun in moments:
        if hold.asked <= begun < hold.shown:
            more = (*spans, (begun, hold.over(begun), hold.shared))
            if _together(more, allowed) and _placed(more, others, allowed, moments):
                return True
    return False


def _together(spans: Sequence[Span], allowed: Allowed) -> bool:
    """Whether at every moment at which one begins those in force are allowed. What is over as it begins comes first."""
    return all(allowed([one for one in spans if one is span or _covers(one, span)]) for span in spans)


def _covers(one: Span, other: Span) -> bool:
    begun, over, _ = one
    at, its_end, _ = other
    if its_end == at:
        return begun < at < over
    return begun <= at < over
