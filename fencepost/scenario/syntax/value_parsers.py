"""Parsers for scenario values such as durations, rates and shares. All raise `InvalidValueError`."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import TypeVar

from cluster import quantities
from cluster.libraries.adapter_metadata import log_pattern_problem
from fencepost.scenario.syntax.yaml_document import InvalidValueError, Item, match_name

T = TypeVar("T")

#: Upper bounds for seeds and for all other numbers.
SEED_MAX = 2**63 - 1
COUNT_MAX = 1_000_000_000
#: One week. The history of a longer run would fill the disk.
TIME_LIMIT_NS_MAX = 7 * 24 * 3600 * 1_000_000_000
A_TIME_LIMIT = "at most 168h (7 days)"


def text(remedy: str) -> Callable[[Item], str]:
    return lambda item: item.text(remedy)


def matching(pattern: str, remedy: str) -> Callable[[Item], str]:
    def parse(item: Item) -> str:
        if not re.fullmatch(pattern, written := item.text(remedy)):
            raise InvalidValueError(item.found(), remedy)
        return written

    return parse


def path(folder: Path, what: str = "a file") -> Callable[[Item], str]:
    """Return a parser that reads a path relative to `folder` and makes it absolute."""
    return lambda item: os.path.abspath(folder / os.path.expanduser(item.text(f"the path of {what}")))


def known(names: Iterable[str], remedy: str) -> Callable[[Item], str]:
    """Return a parser that maps a variant spelling of one of `names` to the canonical one.

    It returns any other text unchanged, for validation to check later.
    """
    plain = [str(name) for name in names]  # YAML cannot serialize enum members
    return lambda item: match_name(item.text(remedy), plain) or item.text(remedy)


def parsed(item: Item, parse: Callable[[str], T], remedy: str) -> T:
    try:
        return parse(item.text(remedy))
    except ValueError as problem:
        raise InvalidValueError(item.found(), str(problem)) from None


def time_ns(item: Item) -> int:
    return parsed(item, quantities.parse_duration_ns, quantities.A_DURATION)


def duration_ns(item: Item) -> int:
    ns = time_ns(item)
    if ns == 0:
        raise InvalidValueError(item.found(), "more than 0s")
    return ns


def time_limit_ns(item: Item) -> int:
    ns = duration_ns(item)
    if ns > TIME_LIMIT_NS_MAX:
        raise InvalidValueError(item.found(), A_TIME_LIMIT)
    return ns


def duration_ms(item: Item) -> int:
    return parsed(item, quantities.parse_duration_ms, quantities.A_DURATION)


def lease_ms(item: Item) -> int:
    ms = duration_ms(item)
    if ms == 0:
        raise InvalidValueError(item.found(), "at least 1ms")
    return ms


def range_ms(item: Item) -> tuple[int, int]:
    return parsed(item, quantities.parse_range_ms, quantities.A_RANGE_MS)


def rate(item: Item) -> float:
    rate = parsed(item, quantities.parse_rate, quantities.A_RATE)
    if rate == 0:
        raise InvalidValueError(item.found(), "more than 0/s")
    return rate


def share(item: Item) -> float:
    share = item.number()
    if share is None:
        share = parsed(item, quantities.parse_share, quantities.A_SHARE)
    if not 0 <= share <= 1:
        raise InvalidValueError(item.found(), quantities.A_SHARE)
    return share


def factor(item: Item) -> float:
    number = item.number()
    if number is None:
        raise InvalidValueError(item.found(), "a factor, such as 1.5")
    return number


def log_patterns(item: Item) -> tuple[str, ...]:
    """Return one regular expression for log lines, or a list of them."""
    return item.each("regular expressions", _log_pattern) if item.is_list() else (_log_pattern(item),)


def _log_pattern(item: Item) -> str:
    pattern = item.text("a regular expression")
    if problem := log_pattern_problem(pattern):
        raise InvalidValueError(f"{item.found()} ({problem})", "a regular expression")
    return pattern
