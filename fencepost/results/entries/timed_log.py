"""Finds the lines around given moments in a `timed.log` of any size, and cuts a long one down to them."""

from __future__ import annotations

import contextlib
import math
import re
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import BinaryIO

from checker import History, Results, Verdict
from checker.verdict import Finding
from cluster.places.processes import log_limits
from fencepost.basics.run_folder import RunFolder

#: The time of a line from before the history began.
START_UP = -1
#: The findings of each check, and the calls at each end of a finding, whose surroundings are kept.
FINDINGS_MAX, CALLS_MAX = 2, 2

_STAMP = re.compile(rb" *(-|\d{1,12}\.\d{3}) ")
_PIECE_BYTES = 1 << 17


def split(line: bytes) -> tuple[int, bytes] | None:
    """Return a line's time in ns and its text; None if it has no stamp."""
    if (stamp := _STAMP.match(line)) is None:
        return None
    time = START_UP if stamp[1] == b"-" else int(stamp[1].replace(b".", b"")) * 1_000_000
    return time, line[stamp.end() :]


def nearest(file: Path, moments: Sequence[int], period: tuple[float, float], bytes_max: int) -> list[range]:
    """Return the byte ranges of the lines in `period`, or of the `bytes_max` nearest to `moments`. Times are in ns."""
    size = file.stat().st_size
    with file.open("rb") as log:

        def offset(time: float) -> int:
            return bisect_left(range(size), time, key=lambda position: _time_from(log, position))

        whole = range(offset(max(0, period[0])), offset(period[1] + 1))
        centres = {offset(moment) for moment in moments}

    def within(radius: int) -> list[range]:
        return log_limits.merged(
            range(max(whole.start, centre - radius), min(whole.stop, centre + radius)) for centre in centres
        )

    too_wide = bisect_left(range(size + 1), True, key=lambda radius: sum(map(len, within(radius))) > bytes_max)
    return within(too_wide - 1)


def lines_in(file: Path, parts: Sequence[range]) -> Iterator[tuple[int, bytes]]:
    """Yield the time and text of each line that starts within the byte ranges."""
    with file.open("rb") as log:
        for part in parts:
            position = _seek_line(log, part.start)
            while position < part.stop and (line := log.readline(_PIECE_BYTES)):
                position += len(line)
                if found := split(line):
                    yield found


def limit(folder: RunFolder, history: History | None, results: Results | None) -> None:
    """Cut each of a finished run's logs that is over the limit, and keep the lines around its first findings."""
    for file in (*folder.path.glob("nodes/*/timed.log"), *folder.timed_client_logs().values()):
        with contextlib.suppress(OSError):  # a long log must not cost the verdict
            if file.stat().st_size > log_limits.FILE_BYTES_MAX:
                moments = [] if history is None or results is None else list(_moments(history, results))
                # The third edge is room for the notices.
                room = log_limits.FILE_BYTES_MAX - 3 * log_limits.EDGE_BYTES
                log_limits.cut(file, nearest(file, moments, (0, 2**63), room) or None)


def _moments(history: History, results: Results) -> Iterator[int]:
    times = {event.index: event.time for event in history.events}
    for verdict in (Verdict.INVALID, Verdict.UNKNOWN):  # a rerun may confirm a doubt
        for checked in results.claims.values():
            findings = [finding for finding in checked.findings if finding.verdict is verdict]
            for finding in findings[:FINDINGS_MAX]:
                yield from _times_of(finding, times)


def _times_of(finding: Finding, times: dict[int, int]) -> Iterator[int]:
    for call in (*finding.operations[:CALLS_MAX], *finding.operations[-CALLS_MAX:]):
        yield from (round(at_s * 1e9) for at_s in (call.invoked_s, call.completed_s) if at_s is not None)
    details = finding.details
    yield from (round(time_s * 1e9) for time_s in (details.exited_s, details.read_s) if time_s is not None)
    events = (details.index, *(fault.start for fault in finding.faults[-CALLS_MAX:]))
    yield from (times[index] for index in events if index in times)


def _seek_line(log: BinaryIO, position: int) -> int:
    """Go to the first line that starts at or after `position`, and return its offset."""
    log.seek(max(0, position - 1))
    if position > 0:
        log.readline(_PIECE_BYTES)
    return log.tell()


def _time_from(log: BinaryIO, position: int) -> float:
    _seek_line(log, position)
    while line := log.readline(_PIECE_BYTES):
        if found := split(line):
            return found[0]
    return math.inf
