"""The checker's operations, in the form that reports draw and describe."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import IntEnum

from checker.history import Event
from checker.operations import Operation, readable_operations
from checker.timeline import Timeline


class Ending(IntEnum):
    """How a call ended. The report's embedded JSON uses these numbers."""

    OK = 0
    FAIL = 1
    INFO = 2
    OPEN = 3


_ENDINGS = {"ok": Ending.OK, "fail": Ending.FAIL, "info": Ending.INFO}


@dataclass(slots=True)
class Call:
    """An operation, with the stable number of its client, which stays the same when the process number changes."""

    invoke: Event
    client: int
    completion: Event | None
    ending: Ending


def pair(events: Sequence[Event]) -> list[Call]:
    """Return all calls in invocation order. The malformed events of a damaged history are skipped."""
    return calls_of(readable_operations(events), Timeline.of(events))


def calls_of(operations: Iterable[Operation], timeline: Timeline) -> list[Call]:
    return [
        Call(
            one.invoke,
            timeline.client(one.process),
            one.completion,
            Ending.OPEN if one.completion is None else _ENDINGS[one.outcome],
        )
        for one in operations
    ]
