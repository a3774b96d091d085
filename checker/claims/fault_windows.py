"""When nothing was broken: promises about answers and waiting hold only then, and for a moment after."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from checker.claims import clients
from checker.history import History, Operation
from checker.timeline import NANOSECONDS, Timeline

#: After a fault clients connect anew; no call that began earlier is held to what only calm promises.
SETTLE_NS = 2 * NANOSECONDS

#: Faults that make a client late, and break none of its connections.
DELAYS = ("client-pause", "delay")
#: A client that stands still for no longer, as for a collection of garbage, is late by that much and no more.
MOMENT_NS = 2 * NANOSECONDS


class _Felt(NamedTuple):
    """A fault in nanoseconds, and the numbers of the only clients that can have felt it (None: anybody can)."""

    kind: str
    begins: int
    heals: int
    ends: int
    touched: frozenset[int] | None


class Calm:
    """Asked about spans of time, in nanoseconds, and the client that they matter to. Faults of the kinds `harmless` are
    none for it."""

    def __init__(self, history: History, timeline: Timeline, harmless: Collection[str] = ()) -> None:
        self._clients = timeline.clients or clients.count(history.operations)
        self._faults: list[_Felt] = []
        for fault in timeline.with_attempts().faults:
            if fault.kind not in harmless:
                end = 1 << 62 if fault.end_s is None else round(fault.end_s * NANOSECONDS)
                heals = end if fault.healing_s is None else round(fault.healing_s * NANOSECONDS)
                begins = round(fault.start_s * NANOSECONDS)
                self._faults.append(_Felt(fault.kind, begins, heals, end, clients.touched(fault)))

    def held_up_ns(self, operation: Operation) -> int | None:
        """For how long its client stood still, from a while before it on. None: for more than a moment, or something
        else befell it."""
        begins = operation.invoke.time
        end = begins if operation.completion is None else operation.completion.time
        felt = list(self._felt(begins - SETTLE_NS, end, operation.process))
        still = sum(one.ends - one.begins for one in felt)
        return still if still <= MOMENT_NS and all(one.kind == "client-pause" for one in felt) else None

    def until(self, operation: Operation) -> int:
        """When the first fault befell this operation, or else it ended; its beginning if it never knew calm."""
        begins = operation.invoke.time
        end = begins if operation.completion is None else operation.completion.time
        felt = self._felt(begins - SETTLE_NS, end, operation.process)
        return max(begins, min((one.begins for one in felt), default=end))

    def since(self, operation: Operation) -> int | None:
        """From when on this operation is held to what calm promises: its beginning, or a while after its client was
        late for the last time. None: never, as something else befell it."""
        begins = operation.invoke.time
        end = begins if operation.completion is None else operation.completion.time
        felt = list(self._felt(begins - SETTLE_NS, end, operation.process))
        if any(one.touched is None or one.kind not in DELAYS for one in felt):
            return None
        return max([begins, *(one.ends + SETTLE_NS for one in felt)])

    def broken(self, start: int, end: int, process: int) -> bool:
        """Whether a fault of the service, or of this client, was active."""
        return any(True for _ in self._felt(start, end, process))

    def away(self, at: int, process: int) -> bool:
        """Whether a fault kept this client from the service at that moment: it was there, and nobody healed it yet."""
        return any(one.heals > at for one in self._felt(at, at, process))

    def _felt(self, start: int, end: int, process: int) -> Iterator[_Felt]:
        for one in self._faults:
            touched = one.touched is None or process % self._clients in one.touched
            if touched and one.begins <= end and one.ends >= start:
                yield one


def by_process(operations: Sequence[Operation]) -> dict[int, Operation]:
    """The first operation of each process."""
    first: dict[int, Operation] = {}
    for one in operations:
        first.setdefault(one.process, one)
    return first
