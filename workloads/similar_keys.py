"""Pairs of nearly identical key names. A service that compares names loosely treats such a pair as one key."""

from __future__ import annotations

#: The values of a workload's `names`: `k1`, `k2`, ..., or pairs of nearly identical names.
PLAIN, ALIKE = "plain", "alike"

#: Longer than a typical database column for names.
_LONG = "tenant/0123456789abcdef/" * 11

#: The pairs differ in the last character, case, a trailing space, Unicode normalisation, a leading zero, and slashes.
_PAIRS = (
    (f"{_LONG}a", f"{_LONG}b"),
    ("Lock", "lock"),
    ("job", "job "),
    ("caf\u00e9", "cafe\u0301"),
    ("7", "07"),
    ("a/b", "a//b"),
)


def similar_name(number: int) -> str:
    """Return the name of key `number`, counted from 1. Keys 1 and 2 are a pair, as are 3 and 4, and so on."""
    turn, place = divmod(number - 1, 2 * len(_PAIRS))
    name = _PAIRS[place // 2][place % 2]
    return name if turn == 0 else f"{turn}{name}"
