"""Which clients a fault can have touched, and which of them an operation is from."""

from __future__ import annotations

from collections.abc import Iterable

from checker.operations import Operation
from checker.verdict import Fault

#: Faults of clients begin so, and so do clients' names; all other faults are of servers and of the links between them.
CLIENT = "client-"


def touched(fault: Fault) -> frozenset[int] | None:
    """The numbers of the only clients that can have felt it; None: anybody can."""
    names = [next((end for end in link if end.startswith(CLIENT)), "") for link in fault.cuts]
    if fault.kind.startswith(CLIENT) or not names:
        names = list(fault.targets)
    if not names or not all(name.startswith(CLIENT) for name in names):
        return None
    return frozenset(int(number) for name in names if (number := name.removeprefix(CLIENT)).isdecimal())


def count(operations: Iterable[Operation]) -> int:
    """How many clients there were, where the history does not say: after an unknown outcome, and no sooner, each goes
    on under its number plus so many."""
    began: dict[int, int] = {}
    gone: dict[int, int] = {}
    for one in operations:
        began.setdefault(one.process, one.index)
        if one.outcome == "info" and one.completion is not None:
            gone[one.process] = one.completion.index

    def fits(count: int) -> bool:
        return all(one < count or gone.get(one - count, first) < first for one, first in began.items())

    most = max(began, default=0) + 1
    return next(filter(fits, range(1, most)), most)
