"""Puts the calls of all writers into one history.

Processes of one host share a clock, so their times say what came first. Hosts are joined by the time of day, and what
that leaves open is for claims to respect (`apart_ns`).

A client is a thread or a task that makes one call at a time. Calls that it makes side by side are those of several
clients. A grant that is never given back, by a program that may have ended, or have let the lock go in another way, is
held until its lease is over, but no longer than its process wrote. Where no lease is known, nobody can say that it was
held at all.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from checker.events import Event, HistoryError
from checker.history import History
from checker.lock.grants import Terms, by_time, uses
from checker.operations import LOST, TIME_NS_MAX
from checker.recordings.calls import Call, Recording

#: What a refused acquire says in a history: somebody else has the lock.
HELD = "held"


@dataclass(frozen=True, slots=True)
class Joined:
    """`history` begins at time 0, which is `origin` nanoseconds after 1970. `writers` has that of each client, by its
    number there. `endless` counts the grants of which nobody knows how long they were held."""

    history: History
    origin: int
    writers: Sequence[int]
    endless: int = 0


@dataclass(slots=True)
class _Found:
    """An event without its place. Of one time, calls begin before others end: that says the least."""

    time: int
    ends: bool
    process: int
    type: str
    f: str
    call: Call
    value: dict[str, Any] | None

    @property
    def order(self) -> tuple[int, bool]:
        return self.time, self.ends


def join(recording: Recording, *, abandoned: bool = True) -> Joined:
    """`abandoned` False lets grants that were never given back last as long as their lease, whatever became of their
    clients. Raises HistoryError."""
    if not recording.calls:
        raise HistoryError("no call of a lock was recorded: there is nothing to check")
    calls = recording.calls
    acquires = [call for call in calls if call.f == "acquire"]
    if not acquires:
        raise HistoryError("only releases were recorded: there is nothing to check")
    if not any(call.outcome == "ok" for call in acquires):
        calls = acquires  # a history without any grant has no place for a release
    found: list[_Found] = []
    writers: list[int] = []
    grants: dict[str, int] = {}
    for number, lane in enumerate(_lanes(calls)):
        writers.append(lane[0].writer)
        shift = recording.clocks[recording.writers[writers[-1]].clock].to_wall
        for call in lane:
            found += _events(call, number, shift, grants)
    origin = min(one.time for one in found)
    if max(one.time for one in found) - origin > TIME_NS_MAX:
        raise HistoryError("the recordings are of times that lie decades apart")
    history = _history(found, origin, recording)
    endless = 0
    if abandoned:
        notices, endless = _given_up(history, origin, recording, writers)
        if notices:
            history = _history([*found, *notices], origin, recording)
    return Joined(history, origin, writers, endless)


def _lanes(calls: Iterable[Call]) -> list[list[Call]]:
    """The calls of each client, one after the other."""
    lanes: dict[tuple[int, int], list[list[Call]]] = {}
    for call in sorted(calls, key=lambda call: call.began):
        own = lanes.setdefault((call.writer, call.by), [])
        free = next((lane for lane in own if (end := lane[-1].ended) is not None and end < call.began), None)
        if free is None:
            own.append([call])
        else:
            free.append(call)
    return [lane for own in lanes.values() for lane in own]


def _events(call: Call, number: int, shift: int, grants: dict[str, int]) -> Iterable[_Found]:
    """`grants` gives each a number."""
    acquires = call.f == "acquire"
    grant = None if call.grant is None else grants.setdefault(call.grant, len(grants) + 1)
    value: dict[str, Any] = {} if grant is None or acquires else {"grant": grant}
    if acquires and call.lease_s is not None:
        value["lease_ms"] = call.lease_s * 1000
    yield _Found(call.began + shift, False, number, "invoke", call.f, call, value)
    if call.ended is not None:
        granted = {"grant": grant} if acquires and call.outcome == "ok" else None
        yield _Found(call.ended + shift, True, number, call.outcome, call.f, call, granted)


def _history(found: Iterable[_Found], origin: int, recording: Recording) -> History:
    events = []
    for index, one in enumerate(sorted(found, key=lambda one: one.order)):
        error = HELD if one.type == "fail" and one.f == "acquire" else one.call.error if one.ends else None
        who = recording.writers[one.call.writer].words
        events.append(
            Event(index, one.time - origin, one.process, one.type, one.f, one.call.key, one.value, error, who)  # type: ignore[arg-type]
        )
    # That a program goes on after an exception is no oddity.
    whole = History.of(events)
    return History(whole.events, whole.operations, whole.by_key, recording.warnings)


def _given_up(history: History, origin: int, recording: Recording, writers: Sequence[int]) -> tuple[list[_Found], int]:
    """For each grant that was never given back, when it was over at the latest; and how many have no known lease."""
    notices = []
    endless = 0
    for operations in history.by_key.values():
        given_back = uses(operations, ("release",))
        for hold in by_time(operations, Terms(endless=True)):
            grant = operations[hold.grant]
            if given_back[grant.index]:
                continue
            assert grant.completion is not None
            number = writers[grant.process]
            writer = recording.writers[number]
            end = grant.completion.time
            if grant.lease_ns is None:
                endless += 1
            else:
                wrote = writer.last + recording.clocks[writer.clock].to_wall - origin
                end = max(end, min(grant.invoke.time + grant.lease_ns, wrote))
            call = Call(number, 0, LOST, grant.key, end, error="never given back")
            notices.append(_Found(end + origin, True, grant.process, "info", LOST, call, grant.completion.value))
    return notices, endless
