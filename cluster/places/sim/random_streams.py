"""Named random streams for every link, node and connection, all derived from one seed.

Events on one link must not affect the random numbers of another. Otherwise removing one event would change the whole
run, and failing runs could not be shrunk.
"""

from __future__ import annotations

import random

_MASK = (1 << 64) - 1
_GOLDEN = 0x9E3779B97F4A7C15


def stream(seed: int, *name: object) -> random.Random:
    """Return the named stream. It is seeded with a string, which unlike `hash` is the same in every process."""
    return random.Random("/".join(map(str, (seed, *name))))


class SplitMix64:
    """A generator that is cheap to create, for short-lived objects such as connections (Steele, Lea and Flood 2014). It
    is seeded with the integers `name`."""

    __slots__ = ("_state",)

    def __init__(self, *name: int) -> None:
        state = 0
        for part in name:
            state = _mix((state ^ part) & _MASK)
        self._state = state

    def between(self, low: int, high: int) -> int:
        """Return a uniform random integer from `low` to `high` inclusive."""
        self._state = (self._state + _GOLDEN) & _MASK
        return low + (_mix(self._state) * (high - low + 1) >> 64)


def _mix(bits: int) -> int:
    bits = (bits + _GOLDEN) & _MASK
    bits = ((bits ^ (bits >> 30)) * 0xBF58476D1CE4E5B9) & _MASK
    bits = ((bits ^ (bits >> 27)) * 0x94D049BB133111EB) & _MASK
    return bits ^ (bits >> 31)
