"""Maps faults to the clients that they can affect, and infers the number of clients from process numbers."""

from __future__ import annotations

from collections.abc import Iterable

from checker.operations import Operation
from checker.verdict import Fault

#: The prefix of client fault kinds and of client names. All other faults act on servers and the links between them.
CLIENT = "client-"


def affected_by(fault: Fault) -> frozenset[int] | None:
    """Return the numbers of the only clients that the fault can affect; None if it can affect any client."""
    names = [next((end for end in link if end.startswith(CLIENT)), "") for link in fault.cuts]
    if fault.kind.startswith(CLIENT) or not names:
        names = list(fault.targets)
    if not names or not all(name.startswith(CLIENT) for name in names):
        return None
    return frozenset(int(number) for name in names if (number := name.removeprefix(CLIENT)).isdecimal())


def count(operations: Iterable[Operation]) -> int:
    """Infer the number of clients of a history that does not record it.

    After an unknown outcome, and only then, a client continues under its process number plus the number of clients.
    """
    began: dict[int, int] = {}
    gone: dict[int, int] = {}
    for one in operations:
        began.setdefault(one.process, one.index)
        if one.outcome == "info" and one.completion is not None:
            gone[one.process] = one.completion.index

    def fits(count: int) -> bool:
        return all(one < count or gone.get(one - count, first) < first for one, first in began.items())

    # The highest process must continue another, and its number can be far too large to count up to.
    highest = max(began, default=0)
    return next(filter(fits, sorted(highest - one for one in gone)), highest + 1)
