"""Applies a field map to log files, and warns about rules and lines that did not match."""

from __future__ import annotations

import contextlib
import re
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta, tzinfo
from functools import partial
from itertools import pairwise
from pathlib import Path

from checker.events import HistoryError
from checker.formats.input_decoding import plain_text
from checker.recordings.calls import Recording
from checker.recordings.logs import timestamps
from checker.recordings.logs.entries import Fields, Fragment, entries, lookup
from checker.recordings.logs.field_map import (
    ASKS,
    FILE,
    FILE_NAME,
    GRANTED,
    HOLDS,
    MESSAGE,
    RELEASED,
    RELEASES,
    TEXT,
    Constant,
    FieldMap,
    Source,
    Wildcard,
)
from checker.recordings.logs.lock_calls import NO_KEY, Line, Mention, Mentions, Rule, recording_of
from checker.timeline import NANOSECONDS

#: Unmatched lines that a message quotes.
EXAMPLES_MAX = 5

#: What rotation adds to a name: a small number or a date after `.log`, or a date before it. Larger numbers are pids.
_ROTATED = re.compile(
    r"(?<=\.log)[.-](?:\d{1,3}|(?:\d{4}-\d\d|\d{8})[\d._-]*?)(?=(?:\.(?:gz|bz2|xz))?\Z)"
    r"|(?<=[^/\\])[._-]\d{4}-\d\d-\d\d(?:[._-]\d{1,3})?(?=\.log\b[^/\\]*\Z)"
    r"|\.(?:gz|bz2|xz)\Z"
)
_DURATION = re.compile(r"(\d{1,12}(?:\.\d+)?)\s*(ms|s|m|h)?")
_UNITS_S = {"ms": 0.001, None: 1, "s": 1, "m": 60, "h": 3600}
#: Matches "lock", "unlock", "lease" and "release".
_ABOUT_LOCKS = re.compile(r"(?:\b|_|un)lock|(?-i:Lock)|leas[ei]", re.IGNORECASE)
_MINUTE_NS = 60 * NANOSECONDS

_Stamped = list[tuple[timestamps.Timestamp, Line]]


def read(paths: Sequence[Path], meaning: FieldMap) -> Recording:
    """Read logs, given in any order. Raises HistoryError."""
    if all(isinstance(source, Constant) for source in meaning.process):
        meaning = replace(meaning, process=(FILE_NAME,))
    matcher = _Matcher(meaning)
    files = {path: matcher.read(path) for path in dict.fromkeys(paths)}
    if not any(rule.matched for rule in matcher.rules if rule.event in (GRANTED, HOLDS)):
        raise HistoryError(f"no log line matches a `granted` rule in the field {meaning.event!r}{matcher.examples()}")
    warnings = [f"{path}: no line matches a rule" for path, lines in files.items() if not lines]
    warnings += matcher.warnings()
    warnings += _set_times(list(filter(None, files.values())), meaning)
    doubts = list(matcher.doubts())
    gaps = _drop_repeated_hours(files, meaning.timezone)
    if gaps:
        doubts.append("lines from the hour that repeats when daylight saving time ends were left out; log in UTC")
    lines = _in_order([[line for _, line in stamped] for stamped in files.values() if stamped])
    zoned = {stamp.moment.tzinfo is not None for stamped in files.values() for stamp, _ in stamped}
    if len(zoned) > 1 and meaning.timezone is None:
        doubts.append("only some timestamps have a time zone; set `timezone` in the field map for the others")
        warnings.append("timestamps without a time zone were taken as UTC")
    files.clear()
    # A lease would turn each grant whose release was not matched into a long hold.
    found = recording_of(lines, meaning, gaps, matcher.mentions(), leases=not doubts)
    matched = {rule.name: rule.matched for rule in matcher.rules}
    return replace(found, warnings=(*warnings, *found.warnings), doubts=(*doubts, *found.doubts), matched=matched)


class _Matcher:
    def __init__(self, meaning: FieldMap) -> None:
        self._meaning = meaning
        self.rules = [
            Rule(event, Wildcard(text) if isinstance(text, str) else text)
            for event, texts in meaning.events.items()
            for text in dict.fromkeys(texts)
        ]
        self._unmatched: dict[str, None] = {}
        self._last: Fields = {}
        #: Where parts of other entries matched a rule, as source code in a stack trace does.
        self._fragments: list[str] = []
        #: Only a lease turns a missing release into an expiry, and only if releases are expected does that hide one.
        releases = {RELEASES, RELEASED}
        self._keeps_mentions = (
            meaning.lease is not None
            and not releases.isdisjoint(meaning.events)
            and releases.isdisjoint(meaning.optional)
        )
        #: The line of each process's last grant.
        self._granted: dict[tuple[str, str], Line] = {}
        self._mentions: list[tuple[tuple[str, str], timestamps.Timestamp, str, str]] = []

    def read(self, path: Path) -> _Stamped:
        meaning, name, number = self._meaning, _ROTATED.sub("", str(path)), None
        named = [
            source for source in (meaning.time, meaning.event, meaning.key, *meaning.process) if isinstance(source, str)
        ]
        found: _Stamped = []
        with plain_text(path) as file:
            try:
                for number, fields in entries(file, named):
                    fields[FILE_NAME] = name
                    fields.setdefault(FILE, name)
                    if (rule := self._match(fields)) is None:
                        if self._keeps_mentions:
                            self._mention(fields, f"{path}, line {number}")
                        continue
                    if isinstance(fields, Fragment) and lookup(fields, meaning.time) is None:
                        self._fragments.append(f"{path}, line {number}")
                    else:
                        rule.matched += 1
                        found.append(self._line(fields, rule, name))
            except HistoryError as problem:
                raise HistoryError(problem.problem, line=problem.line or number, path=str(path)) from None
        return found

    def _match(self, fields: Fields) -> Rule | None:
        """Return the first rule that matches, and add the named groups to `fields`."""
        self._last = fields
        for pattern in self._meaning.patterns:
            if (groups := pattern.match(str(fields.get(MESSAGE, "")))) is not None:
                fields.update(groups)
                break
        if (value := lookup(fields, self._meaning.event)) is None:
            return None
        text = str(value).strip()
        for rule in self.rules:
            if (groups := rule.pattern.match(text)) is not None:
                fields.update(groups)
                return rule
        if len(self._unmatched) < EXAMPLES_MAX:
            self._unmatched[text[:120]] = None
        return None

    def _line(self, fields: Fields, rule: Rule, file: str) -> tuple[timestamps.Timestamp, Line]:
        def value(source: Source) -> str:
            if (found := _value(fields, source)) is None:
                names = ", ".join(name for name in fields if name != TEXT)
                raise HistoryError(f"the line matches {rule.event!r} but has no field {source!r}; its fields: {names}")
            return found

        meaning = self._meaning
        stamp = timestamps.parse(value(meaning.time), meaning.time_format)
        host, process = self._writer(value)
        lease_s = None if meaning.lease is None or rule.event not in (ASKS, GRANTED) else _lease_s(value(meaning.lease))
        unnamed = rule.event in (HOLDS, RELEASES, RELEASED) and isinstance(meaning.key, str)
        key = NO_KEY if unnamed and lookup(fields, str(meaning.key)) is None else sys.intern(value(meaning.key))
        line = Line(0, stamp.resolution_ns, rule, key, process, host, file, lease_s)
        if self._keeps_mentions and rule.event in (GRANTED, HOLDS):
            self._granted[host, process] = line
        return stamp, line

    def _writer(self, value: Callable[[Source], str | None]) -> tuple[str, str]:
        """Return the host and the process of a line."""
        meaning = self._meaning
        process = sys.intern(" ".join(f"{_label(source)}{value(source)}" for source in meaning.process))
        return process if meaning.host is None else sys.intern(str(value(meaning.host))), process

    def _mention(self, fields: Fields, where: str) -> None:
        """Remember an unmatched line if it mentions locks in general, or the key that its process last acquired."""
        meaning, value = self._meaning, partial(_value, fields)
        writer, text = self._writer(value), value(meaning.event) or ""
        granted = self._granted.get(writer)
        named = granted is not None and (
            granted.key in re.split(r"[\s'\"=,]+", text)
            or (isinstance(meaning.key, str) and value(meaning.key) == granted.key)
        )
        if (named or _ABOUT_LOCKS.search(text)) and (time := value(meaning.time)) is not None:
            with contextlib.suppress(HistoryError):
                self._mentions.append((writer, timestamps.parse(time, meaning.time_format), text[:120], where))

    def mentions(self) -> Mentions:
        """Return the lines that mention locks but match no rule, by (host, process). Call it after `_set_times`.

        Processes that were never granted a lock are left out.
        """
        zone = self._meaning.timezone or UTC
        found: dict[tuple[str, str], list[Mention]] = {}
        for writer, stamp, text, where in self._mentions:
            if (granted := self._granted.get(writer)) is not None:
                whole = stamp.near(datetime.fromtimestamp(granted.time / NANOSECONDS, zone)) if stamp.missing else stamp
                found.setdefault(writer, []).append(Mention(whole.nanoseconds(zone), text, where))
        return {writer: sorted(own) for writer, own in found.items()}

    def warnings(self) -> Iterator[str]:
        if self._fragments:
            yield (
                f"indented or cut-off lines that match a rule but have no timestamp were skipped:"
                f" {len(self._fragments):,}, first {self._fragments[0]}"
            )

    def examples(self) -> str:
        if self._fragments:
            return f"; {self._fragments[0]} matches a rule but has no field {self._meaning.time!r}"
        if self._unmatched:
            return f"; unmatched lines have {', '.join(map(repr, self._unmatched))}"
        if self._last and lookup(self._last, self._meaning.event) is None:
            return f"; the last line has the fields {', '.join(self._last)}"
        return ""

    def doubts(self) -> Iterator[str]:
        """Yield a warning for each rule that matched no line.

        There is no warning if another rule for the same event matched, except for `granted` and `holds`: a wrong rule
        for those could hide a holder.
        """
        seen = {rule.event for rule in self.rules if rule.matched} - {GRANTED, HOLDS}
        for rule in self.rules:
            if not rule.matched and rule.event not in seen and rule.event not in self._meaning.optional:
                yield (
                    f"the rule {rule.name} matched no line. Correct it, or add `optional: [{rule.event}]` to the"
                    f" field map{self.examples()}"
                )


def _value(fields: Fields, source: Source) -> str | None:
    found = source.value if isinstance(source, Constant) else lookup(fields, source)
    if found is None:
        return None
    return str(int(found) if isinstance(found, float) and found.is_integer() else found).strip()


def _label(source: Source) -> str:
    return "" if isinstance(source, Constant) or source in (FILE, FILE_NAME) else f"{source.rpartition('.')[2]} "


def _lease_s(text: str) -> float:
    if (found := _DURATION.fullmatch(text)) is None:
        raise HistoryError(f"cannot read {text!r} as a lease; expected seconds, or a number with ms, s, m or h")
    return float(found[1]) * _UNITS_S[found[2]]


def _set_times(files: Sequence[_Stamped], meaning: FieldMap) -> list[str]:
    """Set each line's time, and return warnings about what was guessed.

    A timestamp that lacks its year or date takes it from the previous line, another file's timestamp, or today.
    """
    anchor = next((stamp.moment for lines in files for stamp, _ in lines if stamp.missing is None), None)
    warnings: dict[str, str] = {}
    for lines in files:
        previous = None
        for stamp, line in lines:
            if missing := stamp.missing:
                # Logs run forward: a time of day more than an hour before the previous one belongs to the next day.
                reference = previous + timedelta(hours=11) if previous else anchor
                stamp = stamp.near(reference or datetime.now(UTC) - timedelta(days=180 if missing == "year" else 0.5))
                anchor = anchor or stamp.moment
                if missing not in warnings:
                    warnings[missing] = f"timestamps have no {missing}; the first was taken as {stamp.moment:%Y-%m-%d}"
            previous, line.time = stamp.moment, stamp.nanoseconds(meaning.timezone or UTC)
    return list(warnings.values())


def _drop_repeated_hours(files: dict[Path, _Stamped], zone: tzinfo | None) -> list[int]:
    """Remove the lines logged in the hour that repeats when daylight saving time ends. Return their times, sorted.

    If `zone` is None, remove nothing, but raise HistoryError if a file's timestamps appear to repeat such an hour.
    """
    gaps: list[int] = []
    for path, lines in files.items():
        if zone is not None:
            gaps += (line.time for stamp, line in lines if stamp.occurs_twice(zone))
            lines[:] = (pair for pair in lines if not pair[0].occurs_twice(zone))
        elif not _is_newest_first([line for _, line in lines]):
            for (_, earlier), (stamp, later) in pairwise(lines):
                if _MINUTE_NS < earlier.time - later.time <= 60 * _MINUTE_NS and _may_end_summer(stamp, later):
                    raise HistoryError(
                        f"the time goes back to {stamp.moment:%H:%M:%S}, as when daylight saving time ends;"
                        " set `timezone` in the field map, such as Europe/Berlin or UTC",
                        path=str(path),
                    )
    return sorted(gaps)


def _may_end_summer(stamp: timestamps.Timestamp, line: Line) -> bool:
    """Return whether a timestamp has no zone and could be at the end of daylight saving time.

    That is early on a Sunday in autumn, in either hemisphere.
    """
    moment = datetime.fromtimestamp(line.time // NANOSECONDS, UTC)
    early_on_sunday = moment.isoweekday() == 7 and moment.hour in (1, 2, 3)
    return stamp.moment.tzinfo is None and early_on_sunday and moment.month in (4, 10, 11)


def _is_newest_first(lines: Sequence[Line]) -> bool:
    return (
        bool(lines) and lines[0].time > lines[-1].time and all(one.time >= other.time for one, other in pairwise(lines))
    )


def _in_order(files: list[list[Line]]) -> list[Line]:
    """Merge files by time. Lines with equal timestamps stay in the order in which they were logged."""
    for lines in files:
        if _is_newest_first(lines):
            lines.reverse()  # exports often list the newest entry first
    files.sort(key=lambda lines: (lines[0].time, lines[-1].time))
    return sorted((line for lines in files for line in lines), key=lambda line: line.time)
