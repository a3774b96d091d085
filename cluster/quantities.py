"""Parses and formats durations, ranges, rates and percentages: 1m30s, 50ms..500ms, 200/s, 1%.

Files and command lines share one parser for each kind. Parsing never rounds a duration. It raises ValueError with the
expected format, and explains any ambiguity. Formatted values parse back unchanged.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Mapping
from decimal import Decimal
from fractions import Fraction
from typing import NoReturn

NS_PER_MS = 1_000_000

_UNITS_NS = {
    "ns": 1,
    "us": 1_000,
    "ms": NS_PER_MS,
    "s": 1_000_000_000,
    "m": 60_000_000_000,
    "h": 3_600_000_000_000,
    "d": 86_400_000_000_000,
}
#: Unit aliases, in lower case and singular.
_TIMES = {
    **{name: name for name in _UNITS_NS},
    "nsec": "ns",
    "nanosecond": "ns",
    "usec": "us",
    "microsecond": "us",
    "\u03bcs": "us",
    "msec": "ms",
    "milli": "ms",
    "millisecond": "ms",
    "sec": "s",
    "second": "s",
    "min": "m",
    "minute": "m",
    "hr": "h",
    "hour": "h",
    "day": "d",
}
_SPEED_UNITS = {"B": 1, "KB": 1_000, "MB": 1_000_000, "GB": 1_000_000_000}
_SIZE_UNITS = {"B": 1, "KiB": 1024, "MiB": 1024**2, "GiB": 1024**3}
_BYTES = {**_SPEED_UNITS, **_SIZE_UNITS}

_NUMBER = r"[0-9]{1,20}(?:\.[0-9]{1,30})?|\.[0-9]{1,30}"
_PART = re.compile(rf"({_NUMBER}) ?([^\W\d_]+) ?")
# Compiled on use, because most commands parse only durations.
_RATE = rf"(?i)({_NUMBER}) ?(?:(?:op|operation|req|request|call)s? ?)?(?:/|per ) ?([a-z]+)"
_SHORT_RATE = rf"(?i)({_NUMBER}) ?(?:hz|rps|ops|qps|tps)"
_SPEED = rf"(?i)({_NUMBER}) ?([a-z]+) ?(?:/|per ) ?(?:s|sec|second)"
_SIZE = rf"(?i)({_NUMBER}) ?([a-z]*)"
_PERCENT = rf"(?i)({_NUMBER}) ?(?:%|percent)"
_BETWEEN = re.compile(r" ?(?:\.{2,3}|-|\bto\b) ?")

A_DURATION = "a number with a unit, such as 500ms, 60s or 2m"
A_RANGE_MS = "a duration in whole milliseconds, such as 50ms, or a range, such as 50ms..500ms"
A_RATE = "a number per second, such as 200/s"
A_STEP = "a duration with a sign, such as +60s or -500ms"
A_SPEED = "bytes a second, such as 20KB/s"
A_SIZE = "bytes with a unit, such as 64MiB"
A_RANGE = "a range such as 0..9"
A_SHARE = "a percentage, such as 1%, or a fraction from 0 to 1, such as 0.01"

#: Characters that word processors insert and NFKC does not normalize.
_TYPED = {ord("\u2212"): "-", ord("\u2013"): "-", ord("\u2014"): "-", ord("\u200b"): None, ord("\ufeff"): None}


def normalize_characters(text: str) -> str:
    """Replace look-alike characters, such as non-breaking spaces, with plain ones."""
    return " ".join(unicodedata.normalize("NFKC", text.translate(_TYPED)).split())


def parse_duration_ns(text: str) -> int:
    """Parse a duration in one unit, or in several descending ones such as 1h30m."""
    text = normalize_characters(text)
    parts, place = [], 0
    while match := _PART.match(text, place):
        parts.append((match[1], match[2]))
        place = match.end()
    if not parts or place < len(text):
        _refuse(text, A_DURATION)
    total, smallest = Fraction(0), max(_UNITS_NS.values()) + 1
    for position, (number, word) in enumerate(parts):
        if word == "M":
            raise ValueError(f"{A_DURATION}; M is ambiguous (minutes or months), so use m or min")
        unit = _TIMES.get(word.lower()) or _TIMES.get(word.lower().removesuffix("s"))
        if unit is None or _UNITS_NS[unit] >= smallest or ("." in number and position < len(parts) - 1):
            raise ValueError(A_DURATION)
        smallest = _UNITS_NS[unit]
        total += Fraction(number) * _UNITS_NS[unit]
    if total % 1:
        raise ValueError("a duration of whole nanoseconds")
    return int(total)


def format_duration(ns: int) -> str:
    """Format a duration in the largest unit, up to seconds, that gives a whole number."""
    for unit in ("s", "ms", "us"):
        if ns % _UNITS_NS[unit] == 0:
            return f"{ns // _UNITS_NS[unit]}{unit}"
    return f"{ns}ns"


def parse_duration_ms(text: str) -> int:
    """Parse a duration, which must be a whole number of milliseconds."""
    ns = parse_duration_ns(text)
    if ns % NS_PER_MS:
        raise ValueError("a duration in whole milliseconds, such as 50ms")
    return ns // NS_PER_MS


def parse_range_ms(text: str) -> tuple[int, int]:
    """Parse `low..high`, or one duration for both bounds. A unit given only at the end applies to both."""
    ends = _BETWEEN.split(normalize_characters(text))
    try:
        if len(ends) == 2 and re.fullmatch(_NUMBER, ends[0]) and (one := re.fullmatch(_PART, ends[1])):
            ends[0] += one[2]
        bounds = [parse_duration_ms(end) for end in ends]
    except ValueError as problem:
        because = str(problem).partition("; ")[2]
        raise ValueError(f"{A_RANGE_MS}; {because}" if because else A_RANGE_MS) from None
    if len(bounds) > 2:
        raise ValueError(A_RANGE_MS)
    if bounds[0] > bounds[-1]:
        raise ValueError("an ascending range")
    return bounds[0], bounds[-1]


def format_range_ms(bounds: tuple[int, int]) -> str:
    low, high = (format_duration(bound * NS_PER_MS) for bound in bounds)
    return low if low == high else f"{low}..{high}"


def parse_size(text: str) -> int:
    """Parse a positive size into bytes."""
    text = normalize_characters(text)
    match = re.fullmatch(_SIZE, text)
    if match is None:
        _refuse(text, A_SIZE)
    number, word = match.groups()
    if word.lower() in ("k", "m", "g", "kb", "mb", "gb"):
        raise ValueError(f"{A_SIZE}; {word} is ambiguous (powers of 1000 or 1024), so use {word[0].upper()}iB")
    size = _whole_bytes(number, word, _SIZE_UNITS, A_SIZE)
    if size == 0:
        raise ValueError(A_SIZE)
    return size


def format_size(size: int) -> str:
    """Format a size in the largest unit that gives a whole number."""
    unit = next(unit for unit in ("GiB", "MiB", "KiB", "B") if size % _SIZE_UNITS[unit] == 0)
    return f"{size // _SIZE_UNITS[unit]}{unit}"


def parse_rate(text: str) -> float:
    """Parse a rate into operations per second."""
    text = normalize_characters(text)
    if match := re.fullmatch(_SHORT_RATE, text):
        return float(match[1])
    match = re.fullmatch(_RATE, text)
    if match is None:
        _refuse(text, A_RATE)
    unit = _TIMES.get(match[2].lower())
    if unit not in ("s", "m", "h") or match[2] == "M":
        raise ValueError(A_RATE)
    return float(Fraction(match[1]) * _UNITS_NS["s"] / _UNITS_NS[unit])


def format_rate(rate: float) -> str:
    return f"{plain(rate)}/s"


def parse_step_ns(text: str) -> int:
    """Parse a signed duration, such as +60s or -500ms, into nanoseconds. The sign is mandatory."""
    text = normalize_characters(text)
    sign = {"+": 1, "-": -1}.get(text[:1])
    if sign is None:
        raise ValueError(A_STEP)
    return sign * parse_duration_ns(text[1:])


def format_step(ns: int) -> str:
    return f"{'-' if ns < 0 else '+'}{format_duration(abs(ns))}"


def parse_speed(text: str) -> int:
    """Parse a bandwidth into bytes per second."""
    text = normalize_characters(text)
    match = re.fullmatch(_SPEED, text)
    if match is None:
        _refuse(text, A_SPEED)
    number, word = match.groups()
    if word.endswith("b"):
        raise ValueError(f"{A_SPEED}; {word} is ambiguous (bits or bytes), so use B for bytes")
    return _whole_bytes(number, word, _BYTES, A_SPEED)


def format_speed(bytes_s: int) -> str:
    for unit in ("MB", "KB"):
        if bytes_s % _SPEED_UNITS[unit] == 0:
            return f"{bytes_s // _SPEED_UNITS[unit]}{unit}/s"
    return f"{bytes_s}B/s"


def parse_share(text: str) -> float:
    """Parse a percentage into a fraction."""
    text = normalize_characters(text)
    match = re.fullmatch(_PERCENT, text)
    if match is None:
        _refuse(text, A_SHARE)
    return float(Fraction(match[1]) / 100)


def parse_numbers(text: str) -> range:
    """Parse an inclusive range of integers, or a single integer."""
    ends = _BETWEEN.split(normalize_characters(text))
    if len(ends) > 2 or not all(re.fullmatch(r"[0-9]{1,20}", end) for end in ends) or int(ends[0]) > int(ends[-1]):
        raise ValueError(A_RANGE)
    return range(int(ends[0]), int(ends[-1]) + 1)


def plain(number: float) -> str:
    """Return the shortest decimal that parses back to `number`, without an exponent."""
    digits = format(Decimal(repr(number)), "f")
    return digits[:-2] if digits.endswith(".0") else digits


def _whole_bytes(number: str, word: str, units: Mapping[str, int], expected: str) -> int:
    named = {name.lower(): factor for name, factor in units.items()} | {"byte": 1, "bytes": 1}
    factor = named.get(word.lower())
    if factor is None or Fraction(number) * factor % 1:
        raise ValueError(expected)
    return int(Fraction(number) * factor)


def _refuse(text: str, expected: str) -> NoReturn:
    """Raise ValueError with the expected format, and explain any ambiguity."""
    if re.search(r"[0-9],[0-9]", text):
        raise ValueError(f"{expected}; a comma is ambiguous (decimals or thousands), so use a point for decimals")
    if re.fullmatch(r"[0-9]+(:[0-9]+)+", text):
        raise ValueError(f"{expected}; {text} is ambiguous (hours or minutes), so use a form such as 1h30m or 1m30s")
    raise ValueError(expected)
