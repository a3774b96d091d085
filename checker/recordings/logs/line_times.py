"""Gives log lines their absolute times, and merges files in order of time."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from itertools import chain, pairwise
from operator import attrgetter
from pathlib import Path

from checker.events import HistoryError
from checker.recordings.logs.lock_calls import Line
from checker.recordings.logs.timestamps import Timestamp
from checker.timeline import NANOSECONDS

_MINUTE_NS = 60 * NANOSECONDS


def set_times(files: Sequence[Sequence[Line]], zone: tzinfo | None) -> list[str]:
    """Set each line's time, and return warnings about what was guessed.

    A timestamp that lacks its year or date takes it from the previous line, another file's timestamp, or today.
    """
    anchor = next((line.base.plus(line.time).moment for line in chain(*files) if line.base.missing is None), None)
    warnings: dict[str, str] = {}
    for lines in files:
        # The base of the previous line as it was read and with its date, and that line's offset from it.
        base: Timestamp | None = None
        whole: Timestamp | None = None
        base_ns = offset = 0
        for line in lines:
            if line.base is not base:
                base, previous = line.base, whole
                whole = base
                if missing := base.missing:
                    # Logs run forward: a time of day more than an hour before the previous one belongs to the next day.
                    reference = previous.plus(offset).moment + timedelta(hours=11) if previous else anchor
                    reference = reference or datetime.now(UTC) - timedelta(days=180 if missing == "year" else 0.5)
                    own = base.plus(line.time).near(reference)
                    anchor, whole = anchor or own.moment, own.plus(-line.time)
                    if missing not in warnings:
                        warnings[missing] = (
                            f"timestamps have no {missing}; the first was taken as {own.moment:%Y-%m-%d}"
                        )
                base_ns = whole.nanoseconds(zone or UTC)
            offset = line.time
            line.time = time = base_ns + offset
            line.latest = time + (line.resolution - 1 or 1)
    return list(warnings.values())


def set_leases(expiries: Sequence[tuple[Line, Timestamp]], zone: tzinfo | None) -> Iterator[str]:
    """Give each line the lease that ends at its stated expiry, and yield warnings. Call it after `set_times`."""
    guessed = early = 0
    for line, expiry in expiries:
        lease_ns = expiry.nanoseconds(zone or UTC) - line.time
        line.lease_s = lease_ns / NANOSECONDS if lease_ns > 0 else None
        early += lease_ns <= 0
        guessed += zone is None and (expiry.moment.tzinfo is None) != (line.base.moment.tzinfo is None)
    if guessed:
        yield "times without a zone were taken as UTC to compare them with expiries; if that is wrong, set `timezone`"
    if early:
        yield f"expiries that precede their own line were ignored: {early:,}"


def drop_repeated_hours(files: dict[Path, list[Line]], zone: tzinfo | None) -> list[int]:
    """Remove the lines logged in the hour that repeats when daylight saving time ends. Return their times, sorted.

    If `zone` is None, remove nothing, but raise HistoryError if a file's timestamps appear to repeat such an hour.
    """
    gaps: list[int] = []
    for path, lines in files.items():
        if zone is not None:
            if repeated := {base for base in {line.base for line in lines} if base.occurs_twice(zone)}:
                gaps += (line.time for line in lines if line.base in repeated)
                lines[:] = (line for line in lines if line.base not in repeated)
        elif not _is_newest_first(lines):
            for earlier, later in pairwise(lines):
                if _MINUTE_NS < earlier.time - later.time <= 60 * _MINUTE_NS and _may_end_summer(later):
                    raise HistoryError(
                        f"the time goes back to {_in_utc(later):%H:%M:%S}, as when daylight saving time ends;"
                        " set `timezone` in the field map, such as Europe/Berlin or UTC",
                        path=str(path),
                    )
    return sorted(gaps)


def _in_utc(line: Line) -> datetime:
    return datetime.fromtimestamp(line.time // NANOSECONDS, UTC)


def _may_end_summer(line: Line) -> bool:
    """Return whether a line's timestamp has no zone and could be at the end of daylight saving time.

    That is early on a Sunday in autumn, in either hemisphere.
    """
    moment = _in_utc(line)
    early_on_sunday = moment.isoweekday() == 7 and moment.hour in (1, 2, 3)
    return line.base.moment.tzinfo is None and early_on_sunday and moment.month in (4, 10, 11)


def _is_newest_first(lines: Sequence[Line]) -> bool:
    return (
        bool(lines) and lines[0].time > lines[-1].time and all(one.time >= other.time for one, other in pairwise(lines))
    )


def in_order(files: list[list[Line]]) -> list[Line]:
    """Merge files by time. Lines with equal timestamps stay in the order in which they were logged."""
    for lines in files:
        if _is_newest_first(lines):
            lines.reverse()  # exports often list the newest entry first
    files.sort(key=lambda lines: (lines[0].time, lines[-1].time))
    return sorted(chain(*files), key=attrgetter("time"))
