"""Finds and parses the timestamps of log lines, keeping their resolution.

General date parsers neither locate a timestamp reliably within a line nor report how many digits it had.
"""

from __future__ import annotations

import calendar
import re
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from decimal import Decimal
from functools import lru_cache
from typing import Literal, NamedTuple

from checker.events import HistoryError
from checker.timeline import NANOSECONDS

_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
#: Hours east of UTC. Ambiguous abbreviations, such as CST and IST, are left to the field map's `timezone`.
_ZONES = {"Z": 0, "UTC": 0, "GMT": 0, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3, "JST": 9, "KST": 9}
_ZONES |= {"EST": -5, "EDT": -4, "MST": -7, "MDT": -6, "PST": -8, "PDT": -7}

_TIME = re.compile(
    r"(?P<hour>\d\d?):(?P<minute>\d\d):(?P<second>\d\d)(?!\d|:\d\d\b)(?:[.,:](?P<fraction>\d+))?"
    r"(?: ?(?P<half>[AP]M)\b)?"
    rf"(?: ?(?:UTC|GMT)?(?P<offset>[+-]\d\d(?::?\d\d)?)\b| ?(?P<zone>{'|'.join(_ZONES)})\b)?",
    re.ASCII,
)
_YEAR, _MONTH, _DAY = r"(?P<year>\d{4})", r"(?P<month>\d\d?)", r"(?P<day>\d\d?)"
_NAME = rf"(?P<month>{'|'.join(_MONTHS)})[a-z]*"
#: Dates as they stand directly before the time of day.
_DATES = [
    re.compile(rf"{form}\Z", re.ASCII)
    for form in (
        rf"{_YEAR}[-/.]{_MONTH}[-/.]{_DAY}(?:[T_-]|,? +| - )",  # ISO 8601, Python, log4j, Go
        rf"\b[IWEF]{_YEAR}?(?P<month>\d\d)(?P<day>\d\d) ",  # klog, glog
        rf"{_DAY}[ /-]{_NAME}[ /-]{_YEAR}[ :]",  # log4j's DATE, Redis, Tomcat, access logs
        rf"(?P<weekday>\b(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) )?{_NAME} +{_DAY}(?:,? {_YEAR},?(?: @)?)? +",  # syslog, ctime
        rf"{_DAY}\.{_MONTH}\.{_YEAR},? ",
        r"(?P<ambiguous>\d\d?[-/.]\d\d?(?:[-/.]\d{2,4})?|\d{8}),?[ T]",
    )
]
#: The most common timestamp, at the start of a line. It needs no search, and its groups are not needed.
_LEADING = re.compile(r"\d\d\d\d[-/]\d\d[-/]\d\d[T ]" + re.sub(r"\?P<\w+>", "?:", _TIME.pattern), re.ASCII)
_DATE_LENGTH_MAX = 32
_DATE_ONLY = re.compile(r"\d{1,4}[-/.]\d\d?[-/.]\d{1,4}|20\d\d[01]\d[0-3]\d", re.ASCII)
_CTIME_YEAR = re.compile(r"(?: [A-Z]{3,4})? (\d{4})\b")
_EPOCH_IN_TEXT = re.compile(r"(?<![\w.])[12](?:\d{9}(?:\d{3}){0,3}(?:\.\d+)?|\.\d{9,}e\+09)\b", re.ASCII)
#: log4j's COMPACT and ISO8601_BASIC. Numbers since 1970 have other lengths.
_COMPACT = re.compile(
    r"(?<![\w.])(?P<year>20\d\d)(?P<month>[01]\d)(?P<day>[0-3]\d)T?(?P<hour>[0-2]\d)(?P<minute>[0-5]\d)(?P<second>[0-5]\d)"
    r"(?:[.,]?(?P<fraction>(?<=[.,])\d+|\d{3}))?(?:(?P<offset>[+-]\d\d(?::?\d\d)?)|(?P<zone>Z))?\b",
    re.ASCII,
)
_NUMBER = re.compile(r"\d{1,20}(?:\.\d{1,20})?(?:[eE]\+?\d\d?)?", re.ASCII)

#: A timestamp whose first colons are those of its time of day.
_AROUND_SECONDS = re.compile(r"([^:]*\d:\d\d:)([0-5]\d)(?:[.,](\d{1,9}))?+(?![\d:])(.*)", re.ASCII)
#: Seconds, milli-, micro- or nanoseconds since 1970, from 2001 on.
_PLAIN_NUMBER = re.compile(r"[1-9]\d{9}(?:\d{3}){0,3}(?:\.\d+)?", re.ASCII)

#: Larger numbers since 1970 are milliseconds, and so on.
_SECONDS_MAX = 100_000_000_000
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
#: Stands in for a missing year. It is a leap year, so that 29 February parses.
_SOME_YEAR = 2000


class Timestamp(NamedTuple):
    """A log timestamp, as an interval as wide as its resolution.

    It starts `fraction_ns` after `moment`, which is a naive datetime if the log gave no time zone.
    """

    moment: datetime
    fraction_ns: int
    resolution_ns: int
    missing: Literal["year", "date"] | None = None

    def plus(self, nanoseconds: int) -> Timestamp:
        seconds, fraction_ns = divmod(self.fraction_ns + nanoseconds, NANOSECONDS)
        return self._replace(moment=self.moment + timedelta(seconds=seconds), fraction_ns=fraction_ns)

    def near(self, reference: datetime) -> Timestamp:
        """Fill in the missing year or date so that the result is closest to `reference`."""
        own, reference = self.moment, reference.replace(tzinfo=self.moment.tzinfo)
        if self.missing == "date":
            choices = [datetime.combine(reference + timedelta(days), own.timetz()) for days in (-1, 0, 1)]
        elif (own.month, own.day) == (2, 29):
            years = filter(calendar.isleap, range(reference.year - 8, reference.year + 2))
            choices = [own.replace(year=year) for year in years]
        else:
            choices = [own.replace(year=reference.year + years) for years in (-1, 0, 1)]
        return self._replace(moment=min(choices, key=lambda choice: abs(choice - reference)), missing=None)

    def nanoseconds(self, zone: tzinfo = UTC) -> int:
        """Return the timestamp in ns since 1970. If it has no time zone, assume `zone`."""
        since = (self.moment if self.moment.tzinfo else self.moment.replace(tzinfo=zone)) - _EPOCH
        return (since.days * 86_400 + since.seconds) * NANOSECONDS + self.fraction_ns

    def occurs_twice(self, zone: tzinfo) -> bool:
        """Return whether this local time lies in the hour that `zone` repeats when daylight saving time ends."""
        if self.moment.tzinfo is not None:
            return False
        first, second = zone.utcoffset(self.moment), zone.utcoffset(self.moment.replace(fold=1))
        return first is not None and second is not None and first > second


_START_OF_1970 = Timestamp(_EPOCH, 0, 1)
#: In nanoseconds, by the number of digits after the seconds.
_RESOLUTIONS = [10 ** (9 - digits) for digits in range(10)]


def find(line: str) -> tuple[int, int] | None:
    """Return the span of the first timestamp in a line."""
    if time := _LEADING.match(line):
        return time.span()
    if line[2:7].replace(".", "0", 1).isdigit():
        start = int(line.startswith("["))
        if number := _EPOCH_IN_TEXT.match(line, start) or _COMPACT.match(line, start):
            return number.span()
    if time := _TIME.search(line, line.find(":") - 2):
        return _extent(line, time)[1:]
    return number.span() if (number := _COMPACT.search(line) or _EPOCH_IN_TEXT.search(line)) else None


def is_date_only(value: object) -> bool:
    """Return whether a value is a date without a time of day."""
    return isinstance(value, str) and _DATE_ONLY.fullmatch(value.strip()) is not None


def _parts(text: str) -> dict[str, str] | None:
    time = _TIME.search(text)
    return None if time is None else time.groupdict("") | _extent(text, time)[0]


def _extent(text: str, time: re.Match[str]) -> tuple[dict[str, str], int, int]:
    """Return the parts of the date that belongs to a time of day, and the span of both. Do not change the parts."""
    start, end = time.span()
    # One more character decides whether the date starts a word.
    parts, length = _date_at_end(
        text[start - _DATE_LENGTH_MAX - 1 : start] if start > _DATE_LENGTH_MAX else text[:start]
    )
    if parts.get("weekday") and not parts["year"] and (year := _CTIME_YEAR.match(text, end)):
        return parts | {"year": year[1]}, start - length, year.end()
    return parts, start - length, end


@lru_cache(maxsize=1024)
def _date_at_end(text: str) -> tuple[dict[str, str], int]:
    for form in _DATES:
        if date := form.search(text, max(0, len(text) - _DATE_LENGTH_MAX)):
            return date.groupdict(""), len(date[0])
    return {}, 0


def split(text: str, time_format: str | None = None) -> tuple[Timestamp, int, int]:
    """Parse a timestamp into a base, the nanoseconds after that base, and its resolution. Raises HistoryError.

    The lines of one minute share their base, so the date and zone are parsed once for all of them.
    """
    if time_format is None:
        if time := _AROUND_SECONDS.fullmatch(text):
            before, second, digits, after = time.groups("")
            if (base := _minute(before, after)) is not None:
                resolution = _RESOLUTIONS[len(digits)]
                return base, int(second + digits) * resolution, resolution
        elif _PLAIN_NUMBER.fullmatch(text) and len(digits := text.removesuffix(".0").replace(".", "")) <= 19:
            resolution = _RESOLUTIONS[len(digits) - 10]
            return _START_OF_1970, int(digits) * resolution, resolution
    stamp = parse(text, time_format)
    return stamp, 0, stamp.resolution_ns


@lru_cache(maxsize=1024)
def _minute(before: str, after: str) -> Timestamp | None:
    try:
        # The fraction keeps what follows from being read as one.
        return parse(f"{before}00.0{after}")
    except HistoryError:
        return None


def parse(value: object, time_format: str | None = None) -> Timestamp:
    """Parse a date, or a number of seconds, milli-, micro- or nanoseconds since 1970. Raises HistoryError."""
    text = str(value).strip()
    if is_date_only(text):
        raise HistoryError(f"{text!r} has no time of day; set `time` to the field with the whole timestamp")
    try:
        if time_format is not None:
            return _formatted(text, time_format)
        if compact := _COMPACT.fullmatch(text):
            return _of_parts(compact.groupdict(""))
        if _NUMBER.fullmatch(number := text.replace(",", ".")):
            return _since_1970(Decimal(number.removesuffix(".0")))
        if found := _parts(text):
            return _of_parts(found)
        return _of_datetime(datetime.fromisoformat(text), text, has_seconds=bool(re.search(r"T\d{6}", text)))
    except (ValueError, OverflowError, re.error):
        remedy = "set `time_format`, such as '%m/%d/%Y %H:%M:%S'"
        remedy = remedy if time_format is None else f"expected the format {time_format!r}"
        raise HistoryError(f"cannot read {text[:80]!r} as a time; {remedy}") from None


def _since_1970(number: Decimal) -> Timestamp:
    unit = NANOSECONDS
    while number * unit >= _SECONDS_MAX * NANOSECONDS and unit > 1:
        unit //= 1000
    seconds, fraction = divmod(int(number * unit), NANOSECONDS)
    digits = max(0, -int(number.as_tuple().exponent))
    return Timestamp(_EPOCH + timedelta(seconds=seconds), fraction, max(1, unit // 10**digits))


def _of_parts(parts: dict[str, str]) -> Timestamp:
    if "ambiguous" in parts:
        raise ValueError
    hour, zone = int(parts["hour"]), None
    if parts.get("half"):
        hour = hour % 12 + 12 * (parts["half"] == "PM")
    if offset := parts["offset"].replace(":", ""):
        zone = timezone(timedelta(hours=int(offset[:3]), minutes=int(offset[0] + (offset[3:] or "0"))))
    elif parts["zone"]:
        zone = timezone(timedelta(hours=_ZONES[parts["zone"]]))
    year, month, digits = parts.get("year"), parts.get("month", "1"), parts["fraction"][:9]
    date = (
        int(year or _SOME_YEAR),
        int(month) if month.isdigit() else _MONTHS.index(month) + 1,
        int(parts.get("day", 1)),
    )
    moment = datetime(*date, hour, int(parts["minute"]), int(parts["second"]), tzinfo=zone)
    resolution = 10 ** (9 - len(digits))
    return Timestamp(
        moment, int(digits or 0) * resolution, resolution, None if year else "year" if "day" in parts else "date"
    )


def _formatted(text: str, time_format: str) -> Timestamp:
    has_seconds = bool(re.search("%[ScX]", time_format))
    if re.search("%[Yycx]", time_format):
        return _of_datetime(datetime.strptime(text, time_format), text, has_seconds)
    stamp = _of_datetime(datetime.strptime(f"{_SOME_YEAR} {text}", f"%Y {time_format}"), text, has_seconds)
    return stamp._replace(missing="year" if re.search("%[dj]", time_format) else "date")


def _of_datetime(moment: datetime, text: str, has_seconds: bool) -> Timestamp:
    fraction = re.search(r"\d\d[:.]?\d\d[:.]?\d\d[.,](\d{1,6})(?![\d.])", text)
    resolution = 10 ** (9 - len(fraction[1])) if fraction else NANOSECONDS if has_seconds else 60 * NANOSECONDS
    return Timestamp(moment.replace(microsecond=0), moment.microsecond * 1000, resolution)
