"""Finds the chances of a stale token: the first grant after a fault, in a token sequence that began before it."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from operator import attrgetter

from checker.chance_counts import TOKENS, Count
from checker.chances.occasions import Chance, Occasion
from checker.excuses import Excuses
from checker.operations import Operation

_INDEX, _END = attrgetter("index"), attrgetter("end")


def across(grants: Sequence[Operation], occasions: Sequence[Occasion], excuses: Excuses | None) -> Iterator[Chance]:
    """Yield the chances among the grants of one token sequence, which are in the order of their invocation."""
    answered = sorted(grants, key=_END)
    for occasion in occasions if grants else ():
        following = bisect_right(grants, occasion.in_effect, key=_INDEX)
        if following < len(grants) and answered[0].end < occasion.in_effect:
            yield _chance(occasion, answered, grants[following], excuses)


def without_faults(grants: Sequence[Operation], until: int) -> Iterator[Chance]:
    """Yield a chance for each grant that follows another, up to the history position `until`."""
    answered = sorted(grants, key=_END)
    later = (grant for grant in grants if answered[0].end < grant.index and grant.end < until)
    return (_chance(None, answered, grant, None) for grant in later)


def _chance(
    occasion: Occasion | None, answered: Sequence[Operation], grant: Operation, excuses: Excuses | None
) -> Chance:
    previous = answered[bisect_left(answered, grant.index, key=_END) - 1]
    excused = excuses and excuses.of_stale_token(previous, grant)
    count = Count(blind=1, unpromised=int(excused.doubt is None)) if excused else Count(chances=1)
    return Chance(TOKENS, occasion, previous, grant, grant.last_time, count)
