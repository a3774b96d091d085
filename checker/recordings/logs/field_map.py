"""Field maps, which tell the checker which log lines are about a lock and what each of their fields means."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import tzinfo
from typing import Any

import regex

from checker.events import HistoryError
from checker.recordings.logs import needles
from checker.timeline import NANOSECONDS

EVENTS = ("asks", "granted", "refused", "holds", "releases", "released")
ASKS, GRANTED, REFUSED, HOLDS, RELEASES, RELEASED = EVENTS

#: The default delay between a release and the line that reports it.
LATE_NS = NANOSECONDS // 10

#: Fields that every line has.
DATE, TEXT, MESSAGE, FILE = "date", "text", "message", "file"
#: The same as `file`, for logs that have a field of that name themselves.
FILE_NAME = "log_file"

#: The CPU time that a regular expression may use at once, and what each character searched adds back to that.
REGEX_BUDGET_S = 1.0
REGEX_S_PER_CHARACTER = 20e-6
#: A search that cannot take more steps than this needs no timeout.
REGEX_STEPS = 1e8
#: A search that cannot take more steps than this for each character earns its time, and is not timed.
REGEX_STEPS_PER_CHARACTER = 1000


@dataclass(frozen=True, slots=True)
class Constant:
    """A fixed value that a field map uses for every line, instead of reading a field."""

    value: str


Source = str | Constant


class Regex:
    """A user's regular expression, with a limit on its running time. Raises ValueError if it does not compile."""

    def __init__(self, text: str) -> None:
        self.text = text
        try:
            self._compiled = regex.compile(text)
        except (regex.error, RecursionError, OverflowError) as problem:
            raise ValueError(str(problem)) from None
        self._groups = tuple(self._compiled.groupindex.items())
        self.needles = needles.of_regex(text)
        choices = _choices(needles.parse(text))
        self._harmless_length = int(REGEX_STEPS ** (1 / (1 + choices)))
        self._cheap_length = int(REGEX_STEPS_PER_CHARACTER ** (1 / max(1, choices)))
        #: The characters whose time has not been added to the budget yet.
        self._searched = 0
        self._budget_s = REGEX_BUDGET_S
        self._clock: Callable[[], float] = time.perf_counter

    def match(self, text: str) -> Mapping[str, str] | None:
        """Return the named groups of the first match, or None. Raises HistoryError if the search takes too long."""
        if (found := self.search(text)) is None:
            return None
        groups = {}
        for name, number in self._groups:  # twice as fast as `groupdict`
            if (part := found[number]) is not None:
                groups[name] = part
        return groups

    def search(self, text: str) -> regex.Match[str] | None:
        """Return the first match, or None. Raises HistoryError if the search takes too long."""
        if self.needles is not None and not self.needles.occur_in(text):
            return None
        self._searched += (length := len(text))
        return self._compiled.search(text) if length < self._cheap_length else self._timed_search(text)

    def _timed_search(self, text: str) -> regex.Match[str] | None:
        earned_s, self._searched = self._searched * REGEX_S_PER_CHARACTER, 0
        started = self._clock()
        try:
            # A timeout costs a system call, which takes longer than most searches.
            if len(text) < self._harmless_length:
                found = self._compiled.search(text)
            else:
                found = self._compiled.search(text, timeout=REGEX_BUDGET_S)
            budget_s = self._budget_s + earned_s - (self._clock() - started)
            self._budget_s = REGEX_BUDGET_S if budget_s > REGEX_BUDGET_S else budget_s
            if budget_s < 0:
                self._overspent()
        except (TimeoutError, MemoryError):
            raise HistoryError(
                f"the regular expression '{self.text}' takes too long; remove nested or overlapping repetitions"
            ) from None
        return found

    def _overspent(self) -> None:
        """Raise TimeoutError, unless the machine's load may be the cause. Then measure CPU time, which costs more."""
        if self._clock is time.thread_time:
            raise TimeoutError
        self._clock, self._budget_s = time.thread_time, REGEX_BUDGET_S / 2


def _choices(items: Any) -> float:
    """Count the repetitions of fixed patterns in a syntax tree; infinite if anything else can backtrack.

    A search of n characters then takes about n ** (1 + choices) steps at most.
    """
    count = 0.0 if items is not None else math.inf
    for code, argument in items or ():
        if code.name == "SUBPATTERN":
            count += _choices(argument[3])
        elif code.name in needles.REPEATS:
            count += math.inf if _choices(argument[2]) else 1
        elif code.name not in ("LITERAL", "NOT_LITERAL", "ANY", "IN", "AT"):
            return math.inf
    return count


class Wildcard:
    """A pattern that must match a whole string. `*` matches anything, and no other character is special."""

    def __init__(self, text: str) -> None:
        self.text = text
        self._parts = text.strip().split("*")
        self.needles = needles.of_literals(self._parts)

    def match(self, text: str) -> Mapping[str, str] | None:
        parts = self._parts
        if len(parts) == 1:
            return {} if text == parts[0] else None
        at, end = len(parts[0]), len(text) - len(parts[-1])
        if at > end or not text.startswith(parts[0]) or not text.endswith(parts[-1]):
            return None
        for part in parts[1:-1]:
            if (at := text.find(part, at, end)) < 0:
                return None
            at += len(part)
        return {}


@dataclass(frozen=True, slots=True)
class FieldMap:
    """A field map: which fields of a log line give its time, event, lock and process.

    `events` has the rules that the field `event` is matched against. `fencepost docs recordings` lists all fields.
    """

    time: str
    event: str
    events: Mapping[str, Sequence[str | Regex]]
    key: Source
    process: Sequence[Source]
    host: Source | None = None
    lease: Source | None = None
    late_ns: int = LATE_NS
    patterns: Sequence[Regex] = ()
    optional: Collection[str] = ()
    time_format: str | None = None
    timezone: tzinfo | None = None
    reentrant: bool = False
    silent_stop: bool = False
