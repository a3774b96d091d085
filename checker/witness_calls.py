"""The calls that Fencepost makes beside the workload, to find out whether a grant or a session is still alive.

Each is one nemesis event, recorded when the call ends. They are not operations, because a witness that is granted a
held lock is no further holder, and its failures during a fault say nothing about the lock's availability.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import StrEnum
from typing import Any, NamedTuple

import msgspec

from checker.events import Event

#: The event of one call.
WITNESS = "witness"
#: The event that reports how many `connections` a client had while it held two locks.
TWO_LOCKS = "two-locks"


class Answer(StrEnum):
    OK = "ok"
    REFUSED = "refused"
    ERROR = "error"


class Call(NamedTuple):
    """An acquire or a release, with its times in nanoseconds. `client` is None if a witness made it."""

    position: int
    f: str
    key: str
    node: str | None
    client: int | None
    began: int
    ended: int
    answer: Answer

    @property
    def is_grant(self) -> bool:
        return self.f == "acquire" and self.answer is Answer.OK

    @property
    def is_refusal(self) -> bool:
        return self.f == "acquire" and self.answer is Answer.REFUSED


class Report(msgspec.Struct, frozen=True, omit_defaults=True):
    """The value of a call's event. A `client` makes the calls on its own control locks."""

    call: str
    answer: Answer
    began_ns: int
    client: int | None = None

    def to_value(self) -> dict[str, Any]:
        value: dict[str, Any] = msgspec.to_builtins(self)
        return value


def calls_in(events: Iterable[Event]) -> Iterator[Call]:
    """Yield the calls among nemesis events. Like the timeline, it ignores an event of another shape."""
    for event in events:
        if event.f != WITNESS or event.key is None:
            continue
        try:
            report = msgspec.convert(event.value, Report)
        except msgspec.ValidationError:
            continue
        began = min(report.began_ns, event.time)
        yield Call(event.index, report.call, event.key, event.node, report.client, began, event.time, report.answer)
