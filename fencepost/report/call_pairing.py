"""Pairs a history's invocations with their completions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import IntEnum

from checker.history import NEMESIS, Event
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
    """An invocation and its completion, if any.

    `client` is the caller's stable number, which stays the same when its process number changes.
    """

    invoke: Event
    client: int | str
    completion: Event | None = None

    @property
    def ending(self) -> Ending:
        return Ending.OPEN if self.completion is None else _ENDINGS[self.completion.type]

    def asked(self, name: str) -> int | None:
        """Return an integer field of the invocation, or None."""
        return _number(self.invoke, name)

    def answered(self, name: str) -> int | None:
        """Return an integer field of the completion, or None."""
        return None if self.completion is None else _number(self.completion, name)


def pair(events: Sequence[Event]) -> list[Call]:
    """Return all calls in invocation order.

    Damaged histories are tolerated: a completion without an invocation is dropped, and if a process invokes twice its
    first call stays open.
    """
    timeline = Timeline.of(events)
    calls: list[Call] = []
    running: dict[int | str, Call] = {}
    for event in events:
        if event.process == NEMESIS:
            continue
        if event.type == "invoke":
            client = timeline.client(event.process) if isinstance(event.process, int) else event.process
            call = running[event.process] = Call(event, client)
            calls.append(call)
        elif (call_ := running.pop(event.process, None)) is not None:
            call_.completion = event
    return calls


def _number(event: Event, name: str) -> int | None:
    value = (event.value or {}).get(name)
    return value if isinstance(value, int) and not isinstance(value, bool) else None
