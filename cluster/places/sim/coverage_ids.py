"""Edges: what a run has reached, as numbers that are the same in every process and on every version of Python.

To reach a bug is not yet to show it, so how often counts too, coarsely: what happened twenty times is three edges, for
once, four and sixteen times.
"""

from __future__ import annotations

import functools
from collections.abc import Iterator, Mapping
from enum import IntEnum
from hashlib import blake2b

#: What happened, in texts, whole numbers and truth values.
Fact = tuple[object, ...]


class Family(IntEnum):
    """What an edge is about. Some families have a hundred times as many edges as others, and matter no more."""

    TRANSITION = 0
    SUCCESSION = 1
    STATE = 2
    CALL = 3
    SETTING = 4


FAMILIES = len(Family)


def magnitude(number: int) -> int:
    """0 of 0, 1 from 1 on, 2 from 4 on, 3 from 16 on."""
    return (number.bit_length() + 1) // 2


def edges(family: Family, facts: Mapping[Fact, int]) -> Iterator[int]:
    """Of facts, and how often each was so."""
    for fact, times in facts.items():
        first = _number(fact) + family
        yield from range(first, first + FAMILIES * min(3, magnitude(times)), FAMILIES)


def family_of(edge: int) -> int:
    return edge % FAMILIES


@functools.lru_cache(maxsize=1 << 15)
def _number(fact: Fact) -> int:
    # To the cache True is 1, so it has to be here.
    words = repr([str(int(part) if isinstance(part, bool) else part) for part in fact])
    return int.from_bytes(blake2b(words.encode(), digest_size=7).digest(), "big") * FAMILIES
