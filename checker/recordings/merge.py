"""Merges the calls of all recorded programs into one history, and derives how long each client worked under each grant.

Processes of one host share a clock. Hosts are merged by wall-clock time, and claims allow for their clock offsets. A
process in the history makes one call at a time, so overlapping calls of one thread become several processes.

If a grant has no release, the end of its holder's work is known only within bounds:

- The *certain end* is when the holder was last seen. A known lease extends it to the lease's expiry or to the last call
  of the holder's process, whichever came first.
- The *possible end* is when the lease expired, the process exited or the holder was granted the lock again. If none of
  these happened, the holder may work forever.

The claim `alone` needs only the periods of work. The events take several times as much time and memory, so they are
built only for another claim or a report.
"""

from __future__ import annotations

import heapq
from bisect import bisect_left, bisect_right
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import chain, pairwise
from operator import attrgetter
from typing import Any, NamedTuple

import msgspec

from checker.events import Event, HistoryError
from checker.grouping import grouped
from checker.history import History, Operation
from checker.operations import LOST, NANOSECONDS_PER_MS, OPEN, TIME_NS_MAX, operation_of
from checker.recordings.calls import Call, Outcome, Recording
from checker.timeline import NANOSECONDS

#: The error of a refused acquire.
HELD = "held"


class WorkInterval(msgspec.Struct, gc=False):
    """The period in which one client worked while holding one grant, in wall-clock nanoseconds.

    It had begun by `start` and lasted at least until `end`. With coarse timestamps, `end` can precede `start`.
    """

    start: int
    end: int
    #: When the acquire `call` was invoked, by `process` of the history.
    asked: int
    call: Call
    process: int
    clock: str
    #: Until when it may have lasted, if no release was recorded.
    possible_end: int | None

    @property
    def lease_ns(self) -> int | None:
        return None if self.call.lease_s is None else round(self.call.lease_s * 1000 * NANOSECONDS_PER_MS)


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


class MergedRecording:
    """The calls of a recording as one history, whose time 0 is `origin` nanoseconds after 1970. Raises HistoryError.

    `writers` maps its processes to the recorded programs. `work` has the periods of work by key, in order of start.

    In `history`, a grant that was never released ends when its holder was last known to be working. With `abandoned`
    False, it lasts for its whole lease instead.
    """

    def __init__(self, recording: Recording, *, abandoned: bool = True) -> None:
        if not recording.calls:
            raise HistoryError("no call on a lock was recorded: there is nothing to check")
        if not any(call.f == "acquire" for call in recording.calls):
            raise HistoryError("only releases were recorded: there is nothing to check")
        self.recording = recording
        self._lanes = _lanes(recording.calls)
        self.writers = [lane[0].writer for lane in self._lanes]
        self._shifts = [recording.to_wall(writer) for writer in self.writers]
        self.work = self._work()
        #: By process: the grants that end with a notice of loss.
        self._lost: dict[int, list[WorkInterval]] = {}
        for one in (
            one for of_key in self.work.values() for one in of_key if abandoned and one.possible_end is not None
        ):
            self._lost.setdefault(one.process, []).append(one)
        times = [one.end for own in self._lost.values() for one in own]
        for lane, shift in zip(self._lanes, self._shifts, strict=True):
            times += (lane[0].began + shift, (lane[-1].began if lane[-1].ended is None else lane[-1].ended) + shift)
        self.origin = min(times)
        if max(times) - self.origin > TIME_NS_MAX:
            raise HistoryError("the recorded times are decades apart; check the timestamps and their unit")
        if any(call.ended is not None and call.ended < call.began for call in recording.calls):
            raise HistoryError("a recorded call returns before it begins")

    def _work(self) -> Mapping[str, Sequence[WorkInterval]]:
        recording = self.recording
        releases = {call.grant: call for call in recording.calls if call.f == "release"}
        unreleased = _unreleased_ends(recording, releases)
        shifts = [recording.to_wall(writer) for writer in range(len(recording.writers))]
        work: dict[str, list[WorkInterval]] = {}
        for process, lane in enumerate(self._lanes):
            shift, clock = self._shifts[process], recording.writers[lane[0].writer].clock
            for call in lane:
                if call.f != "acquire" or call.outcome != "ok" or call.ended is None:
                    continue
                if (release := releases.get(call.grant)) is None:
                    end, possible = unreleased[call.grant]
                else:
                    end, possible = release.began, None
                    if shifts[release.writer]:  # adding 0 would copy the number
                        end += shifts[release.writer]
                asked, start = (call.began + shift, call.ended + shift) if shift else (call.began, call.ended)
                work.setdefault(call.key, []).append(WorkInterval(start, end, asked, call, process, clock, possible))
        first = {}
        for key, of_key in work.items():
            of_key.sort(key=attrgetter("asked"))
            first[key] = of_key[0].asked, of_key[0].process
            of_key.sort(key=attrgetter("start"))
        return {key: work[key] for key in sorted(work, key=first.__getitem__)}

    @cached_property
    def history(self) -> History:
        """The events, paired into operations. Raises HistoryError."""
        drafts: list[_Draft] = []
        numbers: dict[str | None, int] = {None: 0}
        for process, lane in enumerate(self._lanes):
            lost = {one.call.began: one.end for one in self._lost.get(process, ())}
            for call in lane:
                grant = {"grant": numbers.setdefault(call.grant, len(numbers))}
                drafts += _drafts(call, process, self._shifts[process], grant)
                if call.began in lost:
                    notice = Call(call.writer, 0, LOST, call.key, 0, error="never released")
                    drafts.append(_Draft(lost[call.began], True, process, "info", notice, grant))
        for name in ("ends", "time"):
            drafts.sort(key=attrgetter(name))
        drafts.reverse()
        events = [self._event(index, drafts.pop()) for index in range(len(drafts))]
        # This drops the warning about processes that continue after an exception, which is normal in a program.
        return replace(History.of(events), warnings=self.recording.warnings)

    def acquire(self, work: WorkInterval) -> Operation:
        """Return the operation of `history` that began a period of work, without the grant's number in its value."""
        drafts = _drafts(work.call, work.process, self._shifts[work.process], {})
        invoke, completion = (self._event(self._index(draft), draft) for draft in drafts)
        return operation_of(work.process, invoke, completion)

    def _index(self, draft: _Draft) -> int:
        """Count the events that precede one in `history`. Within a process, calls are in order of time."""
        count = 0
        for process, (lane, shift) in enumerate(zip(self._lanes, self._shifts, strict=True)):
            time, earlier = draft.time - shift, process < draft.process
            count += (bisect_right if draft.ends or earlier else bisect_left)(lane, time, key=attrgetter("began"))
            count += (bisect_right if draft.ends and earlier else bisect_left)(lane, time, key=_ended)
        place = draft.time, draft.ends, draft.process, draft.call.began
        return count + sum((one.end, True, one.process, one.call.began) < place for one in chain(*self._lost.values()))

    def _event(self, index: int, draft: _Draft) -> Event:
        time, ends, process, outcome, call, value = draft
        error = HELD if outcome == "fail" else call.error if ends else None
        who = self.recording.writers[call.writer].description
        return Event(index, time - self.origin, process, outcome, call.f, call.key, value, error, who)


def is_grant(call: Call) -> bool:
    return call.f == "acquire" and call.outcome == "ok"


def outcome_of(call: Call) -> Outcome:
    """Return the call's outcome in the history."""
    # A release that returned False still ends its client's work, which a `fail` in a history would not.
    return "info" if call.ended is None or (call.outcome == "fail" and call.f == "release") else call.outcome


def _ended(call: Call) -> int:
    return OPEN if call.ended is None else call.ended


def _unreleased_ends(recording: Recording, released: Container[str | None]) -> dict[str | None, tuple[int, int]]:
    """Map each grant without a release to wall-clock times (ns): until when its holder worked, and may have worked."""
    ends: dict[str | None, tuple[int, int]] = {}
    keys = {call.key for call in recording.calls if call.grant not in released and is_grant(call)}
    following: dict[tuple[int, int, str], int] = {}
    grants = (call for call in recording.calls if call.key in keys and is_grant(call))
    for call in sorted(grants, key=lambda call: -call.began):
        client = call.writer, call.by, call.key
        if call.grant not in released and call.grant not in ends:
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
    clients = grouped(sorted(calls, key=attrgetter("began")), lambda call: (call.writer, call.by))
    lanes: list[list[Call]] = []
    for own in clients.values():
        if all(one.ended is not None and one.ended < other.began for one, other in pairwise(own)):
            lanes.append(own)
            continue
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
            heapq.heappush(busy, (_ended(call), lane))
    return lanes


def _drafts(call: Call, process: int, shift: int, grant: dict[str, Any]) -> Iterator[_Draft]:
    lease = {} if call.lease_s is None else {"lease_ms": call.lease_s * 1000}
    yield _Draft(call.began + shift, False, process, "invoke", call, lease if call.f == "acquire" else grant)
    if call.ended is not None:
        yield _Draft(call.ended + shift, True, process, outcome_of(call), call, grant if is_grant(call) else None)
