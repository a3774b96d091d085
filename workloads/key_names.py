"""What keys are called. A service that compares names in another way than its clients takes two of them for one."""

from __future__ import annotations

#: What a scenario may say of its keys' names: `k1`, `k2`, ..., or two and two that are nearly the same.
PLAIN, ALIKE = "plain", "alike"

#: Longer than what columns for names usually hold.
_LONG = "tenant/0123456789abcdef/" * 11

#: They differ in their ends, capital letters, spaces, accents (one character or two), zeros in front, and slashes.
_PAIRS = (
    (f"{_LONG}a", f"{_LONG}b"),
    ("Lock", "lock"),
    ("job", "job "),
    ("caf\u00e9", "cafe\u0301"),
    ("7", "07"),
    ("a/b", "a//b"),
)


def alike(number: int) -> str:
    """The name of the key `number`, from 1 on; 1 and 2 are a pair, 3 and 4, and so on."""
    turn, place = divmod(number - 1, 2 * len(_PAIRS))
    name = _PAIRS[place // 2][place % 2]
    return name if turn == 0 else f"{turn}{name}"
