"""The calls that Fencepost makes beside the workload, to find out whether a grant or a session is still alive.

Each is one nemesis event, recorded when the call ends. They are not operations, because a witness that is granted a
held lock is no further holder, and its failures during a fault say nothing about the lock's availability.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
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


class Owner(NamedTuple):
    """What can have a session of its own: one instance of the adapter in one client's process."""

    client: int
    instance: int = 0


def owner_of(client: int, value: Mapping[str, Any]) -> Owner | None:
    """Return the owner of a client's call with this value; None for a forked child, whose session is not known."""
    instance = value.get("instance", 0)
    return None if value.get("child") or not isinstance(instance, int) else Owner(client, instance)


class Call(NamedTuple):
    """An acquire or a release, with its times in nanoseconds. A witness's call has no `owner`."""

    position: int
    f: str
    key: str
    node: str | None
    owner: Owner | None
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
    instance: int = 0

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
        owner = None if report.client is None else Owner(report.client, report.instance)
        yield Call(event.index, report.call, event.key, event.node, owner, began, event.time, report.answer)
