"""Reads from a period what each of its races has brought about, as a set of *traits* that races can share.

Fencepost cannot see which code a race has reached. It can see who led, who was behind, and which kinds of line the
nodes logged. A trait only guides the choice of races, and no verdict depends on one.
"""

from __future__ import annotations

import contextlib
from bisect import bisect_right
from collections.abc import Hashable, Iterator, Sequence
from itertools import islice
from pathlib import Path

from checker.history import NEMESIS, OPEN, Event
from checker.timeline import Timeline
from checker.verdict import Fault
from cluster.places.processes import log_limits
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.periods.absences import SNAPSHOT
from fencepost.results.entries import log_lines, node_logs, timed_log
from nemesis.walk.move_names import MOVE, race_of
from nemesis.walk.race_steps import OUTAGES
from nemesis.walk.service_watch import WRITES

Traits = set[Hashable]
#: The clusters beside this one wait while a log is read.
LINES_MAX = 50_000


def of_period(attempt: Attempt) -> Iterator[tuple[str, Traits]]:
    """Yield each race of a period with its traits. It lasts until the next move."""
    history, timeline = attempt.evidence.history, attempt.evidence.timeline
    begun = [event for event in history.events if event.process == NEMESIS and event.f == MOVE]
    moves = [(event.value or {})[MOVE] for event in begun]
    if not any(map(race_of, moves)):
        return
    traits: list[Traits] = [set() for _ in begun]
    for file in node_logs.files(attempt.outcome.folder).values():
        for number, kind in _kinds_of_line(file, begun):
            traits[number].add(kind)
    writes = sorted(call.end for call in history.operations if call.f in WRITES and call.outcome == "ok")
    for number, event in enumerate(begun):
        end = begun[number + 1].index if begun[number + 1 :] else OPEN
        traits[number].update(_of_leaders(timeline, event.index, end, writes))
    yield from ((move, found) for move, found in zip(moves, traits, strict=True) if race_of(move))


def _of_leaders(timeline: Timeline, start: int, end: int, writes: Sequence[int]) -> Iterator[Hashable]:
    """Yield for each new leader whether it led when the race began, and each fault that it has had since."""
    before = [leader.node for leader in timeline.leaders if leader.index < start]
    faults = [fault for fault in timeline.faults if start < fault.start < end and fault.took_effect]
    for leader in timeline.leaders:
        if start < leader.index < end:
            own = [fault for fault in faults if leader.node in fault.targets and fault.start < leader.index]
            yield leader.node in before[-1:], tuple((fault.kind, _missed(fault, writes)) for fault in own)


def _missed(fault: Fault, writes: Sequence[int]) -> str:
    """Return how far a fault has left its nodes behind. `writes` are the positions of those that succeeded."""
    count = bisect_right(writes, fault.healing or OPEN) - bisect_right(writes, fault.start)
    if fault.kind not in OUTAGES or not count:
        return "none"
    return "few" if count < SNAPSHOT else "many"


def _kinds_of_line(file: Path, begun: Sequence[Event]) -> Iterator[tuple[int, str]]:
    """Yield the kinds of line in a node's log, each with the number of the move during which it was logged."""
    times = [event.time for event in begun]
    firsts: dict[tuple[int, bytes], bytes] = {}
    with contextlib.suppress(OSError):
        for time, line in islice(timed_log.lines_in(file, [range(file.stat().st_size)]), LINES_MAX):
            firsts.setdefault((bisect_right(times, time) - 1, log_limits.message_of(line)), line)
    for (number, _), line in islice(firsts.items(), node_logs.PARSED_LINES_MAX):
        if number >= 0:
            yield number, log_lines.kind(log_lines.readable(line.decode(errors="replace")))
