"""Coverage edges: numeric ids of observed behaviour, stable across processes and Python versions.

Reaching a bug once may not expose it, so hit counts are bucketed: a fact seen twenty times yields three edges, for one,
four and sixteen hits.
"""

from __future__ import annotations

import functools
from collections.abc import Iterator, Mapping
from enum import IntEnum
from hashlib import blake2b

#: An observation, made of strings, integers and booleans.
Fact = tuple[object, ...]


class Family(IntEnum):
    """The category of a coverage edge. Categories are equally important, though their sizes differ a hundredfold."""

    TRANSITION = 0
    SUCCESSION = 1
    STATE = 2
    CALL = 3
    SETTING = 4


FAMILIES = len(Family)


def magnitude(number: int) -> int:
    """Return the base-4 bucket: 0 for 0, 1 for 1-3, 2 for 4-15, and so on."""
    return (number.bit_length() + 1) // 2


def edges(family: Family, facts: Mapping[Fact, int]) -> Iterator[int]:
    """Yield the coverage edge ids for `facts`, which maps each observed behaviour to how often it occurred.

    A behaviour yields one id, a second from 4 occurrences, and a third from 16.
    """
    for fact, times in facts.items():
        first = _number(fact) + family
        yield from range(first, first + FAMILIES * min(3, magnitude(times)), FAMILIES)


def family_of(edge: int) -> int:
    return edge % FAMILIES


@functools.lru_cache(maxsize=1 << 15)
def _number(fact: Fact) -> int:
    # The cache treats True as 1, so the digest must too.
    text = repr([str(int(part) if isinstance(part, bool) else part) for part in fact])
    return int.from_bytes(blake2b(text.encode(), digest_size=7).digest(), "big") * FAMILIES
