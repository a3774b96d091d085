"""Merges the calls of all recorded programs into one history, and derives how long each client worked under each grant.

Processes of one host share a clock. Hosts are merged by wall-clock time, and claims allow for their clock offsets. A
process in the history makes one call at a time, so overlapping calls of one thread become several processes.

If a grant has no release, the end of its holder's work is known only within bounds:

- The *certain end* is when the holder was last seen. A known lease extends it to the lease's expiry or to the last call
  of the holder's process, whichever came first.
- The *possible end* is when the lease expired, the process exited or the holder was granted the lock again. If none of
  these happened, the holder may work forever.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from checker.events import Event, HistoryError
from checker.history import History, Operation
from checker.operations import LOST, OPEN, TIME_NS_MAX
from checker.recordings.calls import Call, Recording
from checker.timeline import NANOSECONDS

#: The error of a refused acquire.
HELD = "held"


class WorkInterval(NamedTuple):
    """The period in which one client worked while holding one grant, in nanoseconds of history time.

    It had begun by `start` and lasted at least until `end`. With coarse timestamps, `end` can precede `start`.
    """

    start: int
    end: int
    grant: Operation
    clock: str
    #: Until when it may have lasted, if no release was recorded.
    possible_end: int | None


@dataclass(frozen=True, slots=True)
class MergedRecording:
    """A merged recording. `history` starts at time 0, which is `origin` nanoseconds after 1970.

    `writers` maps its processes to the recorded programs. `work` has the periods of work by key, in order of start.
    """

    history: History
    origin: int
    writers: Sequence[int]
    work: Mapping[str, Sequence[WorkInterval]]


class _Draft(NamedTuple):
    """An event that has no index yet.

    At equal times, invocations sort before completions, so that the operations count as concurrent.
    """

    time: int
    ends: bool
    process: int
    type: Any
    call: Call
    value: dict[str, Any] | None


def join(recording: Recording, *, abandoned: bool = True) -> MergedRecording:
    """Merge the calls of a recording into one history. Raises HistoryError.

    A grant that was never released ends when its holder was last known to be working. With `abandoned` False, it lasts
    for its whole lease instead.
    """
    calls = recording.calls
    if not calls:
        raise HistoryError("no call on a lock was recorded: there is nothing to check")
    acquires = [call for call in calls if call.f == "acquire"]
    if not acquires:
        raise HistoryError("only releases were recorded: there is nothing to check")
    ends = _ends(recording)
    drafts: list[_Draft] = []
    writers: list[int] = []
    numbers: dict[str | None, int] = {None: 0}
    for process, lane in enumerate(_lanes(calls)):
        writers.append(lane[0].writer)
        shift = recording.to_wall(writers[-1])
        for call in lane:
            grant = {"grant": numbers.setdefault(call.grant, len(numbers))}
            drafts += _drafts(call, process, shift, grant)
            if abandoned and _is_grant(call) and ends[call.grant][1] is not None:
                notice = Call(call.writer, 0, LOST, call.key, 0, error="never released")
                drafts.append(_Draft(ends[call.grant][0], True, process, "info", notice, grant))
    drafts.sort(key=lambda draft: draft[:2])
    origin = drafts[0].time
    if drafts[-1].time - origin > TIME_NS_MAX:
        raise HistoryError("the recorded times are decades apart; check the timestamps and their unit")
    history = _history(drafts, origin, recording)
    work: dict[str, list[WorkInterval]] = {}
    for operation in history.operations:
        if _is_grant(call := drafts[operation.index].call):
            end, possible = ends[call.grant]
            start, clock = drafts[operation.end].time - origin, recording.writers[call.writer].clock
            possible = None if possible is None else possible - origin
            work.setdefault(call.key, []).append(WorkInterval(start, end - origin, operation, clock, possible))
    for of_key in work.values():
        of_key.sort(key=lambda one: one.start)
    return MergedRecording(history, origin, writers, work)


def _is_grant(call: Call) -> bool:
    return call.f == "acquire" and call.outcome == "ok"


def _ends(recording: Recording) -> dict[str | None, tuple[int, int | None]]:
    """Map each grant to two wall-clock times (ns): until when its holder certainly worked, and may have worked.

    The second is None if the grant was released.
    """
    ends: dict[str | None, tuple[int, int | None]] = {
        call.grant: (call.began + recording.to_wall(call.writer), None)
        for call in recording.calls
        if call.f == "release"
    }
    following: dict[tuple[int, int, str], int] = {}
    for call in sorted(filter(_is_grant, recording.calls), key=lambda call: -call.began):
        client = call.writer, call.by, call.key
        if call.grant not in ends:
            assert call.ended is not None
            writer, shift = recording.writers[call.writer], recording.to_wall(call.writer)
            end = call.ended if call.last_seen is None else call.last_seen
            limits = [following.get(client, OPEN), OPEN if writer.exited is None else writer.exited]
            over = call.over
            if call.lease_s is not None:
                expiry = call.began + round(call.lease_s * NANOSECONDS)
                end = max(end, min(expiry, writer.last, *limits))
                over = expiry if over is None else max(over, expiry)
            ends[call.grant] = end + shift, min(OPEN if over is None else over, *limits) + shift
        following[client] = call.began
    return ends


def _lanes(calls: Iterable[Call]) -> list[list[Call]]:
    """Split each client's calls into as few non-overlapping sequences as needed, one per history process."""
    clients: dict[tuple[int, int], list[Call]] = {}
    for call in sorted(calls, key=lambda call: call.began):
        clients.setdefault((call.writer, call.by), []).append(call)
    lanes: list[list[Call]] = []
    for own in clients.values():
        busy: list[tuple[int, int]] = []
        free: list[int] = []
        for call in own:
            while busy and busy[0][0] < call.began:
                heapq.heappush(free, heapq.heappop(busy)[1])
            if not free:
                free.append(len(lanes))
                lanes.append([])
            lane = heapq.heappop(free)
            lanes[lane].append(call)
            heapq.heappush(busy, (OPEN if call.ended is None else call.ended, lane))
    return lanes


def _drafts(call: Call, process: int, shift: int, grant: dict[str, Any]) -> Iterator[_Draft]:
    lease = {} if call.lease_s is None else {"lease_ms": call.lease_s * 1000}
    yield _Draft(call.began + shift, False, process, "invoke", call, lease if call.f == "acquire" else grant)
    if call.ended is not None:
        # A release that returned False still ends its client's work, which a `fail` in a history would not.
        outcome = "info" if call.f == "release" and call.outcome == "fail" else call.outcome
        yield _Draft(call.ended + shift, True, process, outcome, call, grant if _is_grant(call) else None)


def _history(drafts: Iterable[_Draft], origin: int, recording: Recording) -> History:
    events = []
    for index, (time, ends, process, outcome, call, value) in enumerate(drafts):
        error = HELD if outcome == "fail" else call.error if ends else None
        who = recording.writers[call.writer].description
        events.append(Event(index, time - origin, process, outcome, call.f, call.key, value, error, who))
    # This drops the warning about processes that continue after an exception, which is normal in a program.
    return replace(History.of(events), warnings=recording.warnings)
