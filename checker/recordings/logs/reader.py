"""Applies a field map to log files, and warns about rules and lines that did not match."""

from __future__ import annotations

import contextlib
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import lru_cache, partial
from operator import itemgetter
from pathlib import Path

from checker.events import HistoryError
from checker.formats.input_decoding import plain_text
from checker.recordings.calls import Recording
from checker.recordings.logs import line_times, needles, timestamps
from checker.recordings.logs.entries import Fields, Fragment, entries, is_broken_json, lookup
from checker.recordings.logs.field_map import (
    ASKS,
    DATE,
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
from checker.recordings.logs.lock_calls import NO_KEY, Line, Mention, Rule, Who, recording_of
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

_HOLDING = (GRANTED, HOLDS)

#: Is called now and then with a file and the number of its lines that were read.
Progress = Callable[[Path, int], None]


def read(paths: Sequence[Path], meaning: FieldMap, progress: Progress | None = None) -> Recording:
    """Read logs, given in any order. Raises HistoryError."""
    if all(isinstance(source, Constant) for source in meaning.process):
        meaning = replace(meaning, process=(FILE_NAME,))
    with contextlib.ExitStack() as copies:
        # A pipe can be read only once, so its copy is kept for `_mentions`.
        sources = {
            path: path if path.is_file() else copies.enter_context(plain_text(path)) for path in dict.fromkeys(paths)
        }
        return _read(sources, meaning, progress)


def _read(sources: Mapping[Path, Path], meaning: FieldMap, progress: Progress | None) -> Recording:
    matcher = _Matcher(meaning, sources, progress)
    files = {path: matcher.read(path) for path in sources}
    if not any(rule.matched for rule in matcher.rules if rule.event in _HOLDING):
        raise HistoryError(f"no log line matches a `granted` rule in the field {meaning.event!r}{matcher.examples()}")
    warnings = [f"{path}: no line matches a rule" for path, lines in files.items() if not lines]
    warnings += matcher.warnings()
    warnings += line_times.set_times(list(filter(None, files.values())), meaning.timezone)
    warnings += line_times.set_leases(matcher.expiries, meaning.timezone)
    doubts = list(matcher.doubts())
    gaps = line_times.drop_repeated_hours(files, meaning.timezone)
    if gaps:
        doubts.append("lines from the hour that repeats when daylight saving time ends were left out; log in UTC")
    lines = line_times.in_order(list(filter(None, files.values())))
    if meaning.timezone is None and len({line.base.moment.tzinfo is None for line in lines}) > 1:
        doubts.append("only some timestamps have a time zone; set `timezone` in the field map for the others")
        warnings.append("timestamps without a time zone were taken as UTC")
    files.clear()
    last_grants = {line.who: line for line in lines if line.rule.event in _HOLDING}
    mentions = partial(_mentions, _Matcher(meaning, sources, progress), last_grants)
    # A lease would turn each grant whose release was not matched into a long hold.
    found = recording_of(lines, meaning, gaps, mentions, leases=not doubts)
    matched = {rule.name: rule.matched for rule in matcher.rules}
    return replace(found, warnings=(*warnings, *found.warnings), doubts=(*doubts, *found.doubts), matched=matched)


def _mentions(matcher: _Matcher, last_grants: Mapping[Who, Line], since: Mapping[Who, int]) -> dict[Who, list[Mention]]:
    """Read the logs again, unfiltered, and return the unmatched lines of some processes from a time on."""
    meaning, zone = matcher.meaning, matcher.meaning.timezone or UTC
    granted = {who: last_grants[who] for who in since}
    files = {line.file for line in granted.values()} if FILE_NAME in meaning.process else None
    keys: dict[Who, str] = {}
    found: dict[Who, list[Mention]] = {who: [] for who in since}
    for path in (path for path in matcher.sources if files is None or _unrotated(path) in files):
        with matcher.opened(path, filtered=False) as matches:
            for number, fields, rule in matches:
                if (who := matcher.writer(fields)) not in since:
                    continue
                if rule is not None:
                    if rule.event in _HOLDING:
                        keys[who] = _value(fields, meaning.key) or NO_KEY
                elif (stamp := _stamp(fields, meaning)) is not None:
                    if stamp.missing:
                        stamp = stamp.near(datetime.fromtimestamp(granted[who].time / NANOSECONDS, zone))
                    if (time := stamp.nanoseconds(zone)) >= since[who]:
                        text = _value(fields, meaning.event) or ""
                        about = _is_about_locks(text, fields, meaning, keys.get(who))
                        found[who].append(Mention(time, text[:120], f"{path}, line {number}", about))
    return {who: sorted(own) for who, own in found.items()}


def _stamp(fields: Fields, meaning: FieldMap) -> timestamps.Timestamp | None:
    if (text := _value(fields, meaning.time)) is not None:
        with contextlib.suppress(HistoryError):
            base, offset, _ = timestamps.split(text, meaning.time_format)
            return base.plus(offset)
    return None


def _is_about_locks(text: str, fields: Fields, meaning: FieldMap, key: str | None) -> bool:
    """Return whether a line mentions locks in general, or the `key` that its process last acquired."""
    if _ABOUT_LOCKS.search(text) or key in re.split(r"[\s'\"=,]+", text):
        return True
    return key is not None and isinstance(meaning.key, str) and _value(fields, meaning.key) == key


def _unrotated(path: Path) -> str:
    return _ROTATED.sub("", str(path))


class _Matcher:
    def __init__(self, meaning: FieldMap, sources: Mapping[Path, Path], progress: Progress | None) -> None:
        self.meaning, self.sources, self._progress = meaning, sources, progress
        self.rules = [
            Rule(event, Wildcard(text) if isinstance(text, str) else text)
            for event, texts in meaning.events.items()
            for text in dict.fromkeys(texts)
        ]
        #: The lines that state when their lease expires.
        self.expiries: list[tuple[Line, timestamps.Timestamp]] = []
        self._unmatched: dict[str, None] = {}
        self._last: Fields = {}
        #: Where parts of other entries matched a rule, as source code in a stack trace does.
        self._fragments: list[str] = []
        #: Where lines may be about a lock, but could not be parsed.
        self._unreadable: list[str] = []
        self._words = needles.either([rule.pattern.needles for rule in self.rules])
        self._number: int | None = None
        self._names = [source for source in (*meaning.process, meaning.host) if isinstance(source, str)]
        self._identity = itemgetter(*self._names)
        self._writers: dict[object, Who] = {}

    @contextlib.contextmanager
    def opened(self, path: Path, *, filtered: bool) -> Iterator[Iterator[tuple[int, Fields, Rule | None]]]:
        """Yield the entries of a file, each with its line number and the rule that it matches.

        With `filtered`, most entries that match no rule are left out. A HistoryError gets the file and the line.
        """
        meaning, self._number = self.meaning, None
        fields = (meaning.time, meaning.event, meaning.key, meaning.lease)
        named = [*self._names, *(source for source in fields if isinstance(source, str))]
        # These fields are not part of a line's text.
        usable = filtered and meaning.event not in (FILE, FILE_NAME, DATE)
        wanted = needles.LineFilter(self._words) if usable and self._words else None
        with plain_text(self.sources[path]) as file:
            try:
                found = entries(file, named, wanted, self._progress and partial(self._progress, path))
                yield self._matches(found, _unrotated(path))
            except HistoryError as problem:
                raise HistoryError(problem.problem, line=problem.line or self._number, path=str(path)) from None

    def read(self, path: Path) -> list[Line]:
        found = []
        with self.opened(path, filtered=True) as matches:
            for number, fields, rule in matches:
                if rule is None:
                    if self._is_unreadable(fields):
                        self._unreadable.append(f"{path}, line {number}")
                elif type(fields) is Fragment and lookup(fields, self.meaning.time) is None:
                    self._fragments.append(f"{path}, line {number}")
                else:
                    rule.matched += 1
                    found.append(self._line(fields, rule))
        return found

    def _is_unreadable(self, fields: Fields) -> bool:
        """Return whether a line that matches no rule has a rule's words, and may have failed only by its syntax."""
        text = str(fields.get(MESSAGE, ""))
        if self._words is not None and not self._words.occur_in(text):
            return False
        has_event = lookup(fields, self.meaning.event) is not None
        if has_event and self.meaning.event not in (MESSAGE, TEXT):
            return False
        if is_broken_json(text):
            return True
        # A stack trace may quote the code that logs a grant.
        quoted = type(fields) is Fragment and DATE not in fields
        return not has_event and not quoted and _ABOUT_LOCKS.search(text) is not None

    def _matches(self, found: Iterable[tuple[int, Fields]], file: str) -> Iterator[tuple[int, Fields, Rule | None]]:
        """Pair each entry with the first rule that matches it, and add the named groups to its fields."""
        patterns, event, unmatched = self.meaning.patterns, self.meaning.event, self._unmatched
        rules = [(rule, rule.pattern.match) for rule in self.rules]
        for number, fields in found:
            self._number, self._last = number, fields
            fields[FILE_NAME] = file
            if FILE not in fields:
                fields[FILE] = file
            for pattern in patterns:
                if (groups := pattern.match(str(fields.get(MESSAGE, "")))) is not None:
                    fields.update(groups)
                    break
            if (value := fields[event] if event in fields else lookup(fields, event)) is None:
                yield number, fields, None
                continue
            text = str(value).strip()
            for rule, match in rules:
                if (groups := match(text)) is not None:
                    fields |= groups
                    yield number, fields, rule
                    break
            else:
                if len(unmatched) < EXAMPLES_MAX:
                    unmatched[text[:120]] = None
                yield number, fields, None

    def _line(self, fields: Fields, rule: Rule) -> Line:
        meaning = self.meaning
        time = _value(fields, meaning.time) or _needed(fields, meaning.time, rule)
        base, offset, resolution = timestamps.split(time, meaning.time_format)
        who = self.writer(fields, rule)
        if (key := _value(fields, meaning.key)) is None:
            key = NO_KEY if rule.event in (HOLDS, RELEASES, RELEASED) else _needed(fields, meaning.key, rule)
        line = Line(base, offset, resolution, rule, sys.intern(key), who, fields[FILE_NAME], None)
        if meaning.lease is not None and rule.event in (ASKS, GRANTED):
            if isinstance(lease := _lease(_needed(fields, meaning.lease, rule)), float):
                line.lease_s = lease
            else:
                self.expiries.append((line, lease))
        return line

    def writer(self, fields: Fields, rule: Rule | None = None) -> Who:
        """Return the host and the process of a line. Raises HistoryError if it matches a `rule` and lacks a field."""
        try:
            return self._writers[self._identity(fields)]
        except (KeyError, TypeError):
            pass
        if rule is not None:
            for name in self._names:
                _needed(fields, name, rule)
        meaning = self.meaning
        process = " ".join(f"{_label(source)}{_value(fields, source)}" for source in meaning.process)
        who = sys.intern(process if meaning.host is None else str(_value(fields, meaning.host))), sys.intern(process)
        if all(type(fields.get(name)) in (str, int) for name in self._names):
            self._writers[self._identity(fields)] = who
        return who

    def warnings(self) -> Iterator[str]:
        if self._fragments:
            yield (
                f"indented or cut-off lines that match a rule but have no timestamp were skipped:"
                f" {len(self._fragments):,}, first {self._fragments[0]}"
            )

    def examples(self) -> str:
        if self._fragments:
            return f"; {self._fragments[0]} matches a rule but has no field {self.meaning.time!r}"
        if self._unreadable and not self._unmatched:
            return f"; {self._unreadable[0]} cannot be parsed; the last line has the fields {', '.join(self._last)}"
        if self._unmatched:
            return f"; unmatched lines have {', '.join(map(repr, self._unmatched))}"
        if self._last and lookup(self._last, self.meaning.event) is None:
            return f"; the last line has the fields {', '.join(self._last)}"
        return ""

    def doubts(self) -> Iterator[str]:
        """Yield a warning for the unreadable lines, and for each rule that matched no line.

        There is no warning if another rule for the same event matched, except for `granted` and `holds`: a wrong rule
        for those could hide a holder.
        """
        if self._unreadable:
            yield (
                f"{self._unreadable[0]} has the words of a rule, but is not valid JSON or has no field"
                f" {self.meaning.event!r}. Correct or remove such lines ({len(self._unreadable):,} in all)"
            )
        seen = {rule.event for rule in self.rules if rule.matched} - {GRANTED, HOLDS}
        for rule in self.rules:
            if not rule.matched and rule.event not in seen and rule.event not in self.meaning.optional:
                yield (
                    f"the rule {rule.name} matched no line. Correct it, or add `optional: [{rule.event}]` to the"
                    f" field map{self.examples()}"
                )


def _value(fields: Fields, source: Source) -> str | None:
    if not isinstance(source, str):
        return source.value.strip()
    if type(found := fields.get(source)) is str:
        return found.strip()
    if (found := lookup(fields, source)) is None:
        return None
    return str(int(found) if isinstance(found, float) and found.is_integer() else found).strip()


def _needed(fields: Fields, source: Source, rule: Rule) -> str:
    if (found := _value(fields, source)) is None:
        names = ", ".join(name for name in fields if name != TEXT)
        raise HistoryError(f"the line matches {rule.event!r} but has no field {source!r}; its fields: {names}")
    return found


def _label(source: Source) -> str:
    return "" if isinstance(source, Constant) or source in (FILE, FILE_NAME) else f"{source.rpartition('.')[2]} "


@lru_cache(maxsize=256)
def _lease(text: str) -> float | timestamps.Timestamp:
    """Return the length of a lease in seconds, or the time at which it expires. Raises HistoryError."""
    if found := _DURATION.fullmatch(text):
        return float(found[1]) * _UNITS_S[found[2]]
    with contextlib.suppress(HistoryError):
        if not (expiry := timestamps.parse(text)).missing:
            return expiry
    raise HistoryError(
        f"cannot read {text!r} as a lease; expected seconds, a number with ms, s, m or h, or a timestamp"
    )
