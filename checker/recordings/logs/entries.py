"""Splits a log into entries with named fields: text, `key=value`, JSON lines, and CSV or JSON exports."""

from __future__ import annotations

import csv
import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from io import StringIO
from pathlib import Path
from typing import IO, Any

from checker.events import HistoryError
from checker.recordings.logs import timestamps
from checker.recordings.logs.field_map import DATE, MESSAGE, TEXT
from checker.recordings.logs.needles import COLOUR, LineFilter

Fields = dict[str, Any]

LINE_LENGTH_MAX = 1 << 20
TITLE_LINES_MAX = 10
#: The first lines of a file are never filtered, so that messages can quote lines that match no rule.
UNFILTERED_LINES = 100
#: The characters that are read and filtered at once, between two reports of progress.
BATCH_LENGTH = 1 << 16

#: Where structured logs and exports keep the message and the time.
_MESSAGE_FIELDS = (
    *(MESSAGE, "log", "msg", "Message", "MESSAGE", "@message", "@m"),
    *("textPayload", "line", "Line", "_raw", "Content"),
)
_TIME_FIELDS = (
    *(DATE, "time", "timestamp", "ts", "@timestamp", "@t", "asctime"),
    *("_time", "__REALTIME_TIMESTAMP", "Date", "Time", "Timestamp"),
)
#: Where a JSON export keeps its list of entries.
_LIST_FIELDS = ("events", "entries", "logs", "records", "results", "data", "items", "hits.hits", "data.result")
#: Where Elasticsearch, Splunk and Google Cloud Logging put the fields that the program logged.
_WRAPPERS = ("_source", "result", "jsonPayload")

_PAIR = re.compile(r'(?<![\w.@/-])([\w.@/-]++)=("(?:[^"\\]|\\.)*+"|\S*)')
_TIME_OF_DAY = re.compile(r"\s*\d\d?:\d\d:\d\d")
_JSON_OBJECT = re.compile(r"""^\{\s*['\w]+\s*:|\{\s*\"""")
_JSON_DOCUMENT = re.compile(r'\s*(\[\s*\{\s*"|\{[ \t]*\n\s*")')
_REDIS_MONITOR = re.compile(r'(OK\s+)?\d+\.\d+ \[\d+ \S+\] "')
_SEPARATORS = re.compile(r"[\s,\[\]]*")


class Fragment(Fields):
    """A line that may be only part of an entry: indented as in a stack trace, or cut off at an end of the file."""


def entries(
    file: Path,
    named: Collection[str],
    wanted: LineFilter | None = None,
    progress: Callable[[int], None] | None = None,
) -> Iterator[tuple[int, Fields]]:
    """Yield (line number, fields) for each entry of a log file. Raises HistoryError.

    `named` lists extra column names by which a CSV header is recognised. Entries whose text is not `wanted` may be
    left out. `progress` is called now and then with the number of lines read.
    """
    try:
        with file.open(encoding="utf-8-sig", errors="replace") as text:
            head = text.read(1 << 16)
            text.seek(0)
            if _REDIS_MONITOR.match(head):
                raise HistoryError(
                    "Redis MONITOR output has commands but no answers, so it does not show who held a lock;"
                    " check the clients' logs instead"
                )
            if _JSON_DOCUMENT.match(head) or (re.match(r'\{\s*"[^\n]*\[\s*\{', head) and "\n" not in head.strip()):
                yield from _json_export(text.read())
            elif header := _csv_header(head, named):
                rows = (line for _, lines in _batches(text, progress) for line in lines)
                yield from _csv_export(rows, *header, named, wanted)
            else:
                for first, lines in _batches(text, progress):
                    for at in _selected(lines, first, wanted):
                        if not (line := lines[at]).isspace():
                            cut = first + at == 1 or line[0] in " \t" or line[-1] != "\n"
                            yield first + at, Fragment(fields_of(line)) if cut else fields_of(line)
    except OSError as problem:
        raise HistoryError(f"cannot be read: {problem.strerror or problem}") from None


def _batches(text: IO[str], progress: Callable[[int], None] | None) -> Iterator[tuple[int, list[str]]]:
    """Yield the lines of a file in batches, each with the number of its first line. Raises HistoryError."""
    first = 1
    while block := text.read(BATCH_LENGTH):
        lines = StringIO(block + text.readline(LINE_LENGTH_MAX + 1)).readlines()
        if len(lines[-1]) > LINE_LENGTH_MAX:  # the others are shorter than a block
            yield first, lines[:-1]
            problem = f"the line is longer than {LINE_LENGTH_MAX:,} characters; remove it"
            raise HistoryError(problem, line=first + len(lines) - 1)
        yield first, lines
        first += len(lines)
        if progress is not None and len(block) == BATCH_LENGTH:
            progress(first - 1)


def _selected(lines: Sequence[str], first: int, wanted: LineFilter | None) -> Sequence[int]:
    if wanted is None:
        return range(len(lines))
    unfiltered = range(min(len(lines), UNFILTERED_LINES + 1 - first))
    return sorted({*unfiltered, *wanted.select(lines)}) if unfiltered else wanted.select(lines)


def _csv_header(head: str, named: Collection[str]) -> tuple[int, str] | None:
    """Return the number of lines above a CSV header, such as a title or `sep=;`, and its delimiter."""
    known = {name.casefold() for name in (*named, *_MESSAGE_FIELDS, *_TIME_FIELDS)}
    for above, line in enumerate(head.split("\n")[: TITLE_LINES_MAX + 1]):
        for delimiter in ",;\t":
            columns = [column.strip(' "').casefold() for column in line.split(delimiter)]
            if len(set(columns) & known) > 1 and "{" not in line:
                return None if timestamps.find(line) else (above, delimiter)
    return None


def _columns(header: Sequence[str], named: Collection[str]) -> dict[str, int]:
    """Return each field's column. A column also supplies the known fields that differ from its name only in case."""
    columns = {name.strip(): number for number, name in enumerate(header)}
    folded = {name.casefold(): number for name, number in columns.items()}
    wanted = [name for name in named if name not in (DATE, MESSAGE)]  # `_structured` derives these two
    for group in (_MESSAGE_FIELDS, _TIME_FIELDS):
        spelled = {name.casefold() for name in group if name in columns}
        wanted += (name for name in group if name.casefold() not in spelled)
    return {name: folded[name.casefold()] for name in wanted if name.casefold() in folded} | columns


def _csv_export(
    lines: Iterator[str], above: int, delimiter: str, named: Collection[str], wanted: LineFilter | None
) -> Iterator[tuple[int, Fields]]:
    below = ("\n" if number < above else line for number, line in enumerate(lines))
    rows = csv.reader(below, delimiter=delimiter, skipinitialspace=True, strict=True)
    try:
        columns = _columns(next(filter(any, rows)), named).items()
        for row in filter(any, rows):
            if wanted is None or rows.line_num <= UNFILTERED_LINES or wanted.passes("\n".join(row)):
                yield rows.line_num, _structured({name: row[at] for name, at in columns if at < len(row) and row[at]})
    except csv.Error as problem:
        raise HistoryError(f"not CSV: {problem}", line=rows.line_num) from None


def _json_export(text: str) -> Iterator[tuple[int, Fields]]:
    decode, line, start, end = json.JSONDecoder().raw_decode, 1, 0, 0
    while (gap := _SEPARATORS.match(text, end)) and gap.end() < len(text):
        line, start = line + text.count("\n", start, gap.end()), gap.end()
        try:
            value, end = decode(text, start)
        except (ValueError, RecursionError) as problem:
            raise HistoryError(f"not JSON: {problem}", line=line) from None
        for entry in _listed(value):
            yield from ((line, _structured(fields)) for fields in _unpacked(entry, line))


def _unpacked(entry: Any, line: int) -> Iterator[Fields]:
    """Yield the log entries in one JSON value: an object, a Loki stream or a CloudWatch Insights row.

    Raises HistoryError.
    """
    match entry:
        case {"stream": dict(labels), "values": list(rows)} if all(isinstance(row, list) for row in rows):
            yield from (labels | dict(zip(("timestamp", "line"), row, strict=False)) for row in rows)
        case dict():
            yield entry
        case [_, *_] if all(isinstance(cell, dict) and "field" in cell for cell in entry):
            yield {str(cell["field"]): cell.get("value") for cell in entry}
        case _:
            raise HistoryError(f"expected a JSON object for each entry, found {str(entry)[:60]!r}", line=line)


def _listed(value: Any) -> list[Any]:
    """Return the list of log entries nested in a JSON export, or `[value]` if `value` is a single entry."""
    if isinstance(value, dict) and value.keys().isdisjoint(_MESSAGE_FIELDS):
        for name in _LIST_FIELDS:
            if isinstance(found := lookup(value, name), list):
                return found
    return [value]


def fields_of(line: str, *, nested: bool = False) -> Fields:
    """Parse one log line into named fields.

    The field `text` gets the free text before any JSON object or `key=value` pairs, minus a leading timestamp.
    """
    line = (COLOUR.sub("", line) if "\x1b" in line else line).strip()
    found: Fields = {}
    before = line
    if "{" in line and line.endswith("}"):
        start = line.index("{")
        try:
            found, before = json.loads(line[start:]), line[:start]
        except (ValueError, RecursionError):
            found = {}
    structured = bool(found)
    # A name has no spaces, so the first pair starts in or after the word with the first `=`.
    if not found and (equals := line.find("=")) >= 0 and (pair := _PAIR.search(line, line.rfind(" ", 0, equals) + 1)):
        before = line[: pair.start()]
        for name, value in _PAIR.findall(line, len(before)):
            found[name] = _unquoted(value) if '"' in value else value
    if span := timestamps.find(before if structured else line):
        start, end = span
        found[DATE] = _best_time([line[start:end], found[DATE]]) if DATE in found else line[start:end]
        if not start or line[:start] == "[":
            before = before[end:].removeprefix("]")
    if before and TEXT not in found:
        found[TEXT] = before.strip()
    if structured and not nested:
        found = _structured(found)
    if MESSAGE not in found:
        found[MESSAGE] = line
    return found


def is_broken_json(text: str) -> bool:
    """Return whether a text has the start of a JSON object that cannot be parsed, or is one with more after it."""
    if (start := _JSON_OBJECT.search(text)) is None:
        return False
    try:
        _, end = json.JSONDecoder().raw_decode(text, start.start())
    except (ValueError, RecursionError):
        return True
    return start.start() == 0 and end < len(text.rstrip())


def _best_time(values: list[Any]) -> Any:
    """Choose an entry's timestamp from the `values` of its time fields.

    Prefer the first that contains a time of day, because a field named `date` or `time` may also hold a due date or a
    duration. If that value has no date and another value is only a date, join the two.
    """
    if len(values) == 1:
        return values[0]
    best = next((value for value in values if timestamps.find(str(value))), values[0])
    day = next(filter(timestamps.is_date_only, values), None)
    return f"{day} {best}" if day is not None and _TIME_OF_DAY.match(str(best)) else best


def _structured(fields: Fields) -> Fields:
    """Add the standard fields `date` and `message` to a structured entry, and any fields within the message.

    In Docker's format, the message is itself a whole log line.
    """
    if fields.keys().isdisjoint(_MESSAGE_FIELDS):
        fields = fields | next((inner for name in _WRAPPERS if isinstance(inner := fields.get(name), dict)), {})
    if times := [fields[name] for name in _TIME_FIELDS if name in fields]:
        fields[DATE] = _best_time(times)
    for name in _MESSAGE_FIELDS:
        if isinstance(message := fields.get(name), str):
            if "\x1b" in message:
                fields[name] = COLOUR.sub("", message)
            inner = fields_of(message, nested=True)
            return fields | {field: value for field, value in inner.items() if field not in fields}
    return fields


def _unquoted(text: str) -> str:
    return re.sub(r"\\(.)", r"\1", text[1:-1]) if len(text) > 1 and text[0] == text[-1] == '"' else text


def lookup(fields: Mapping[str, Any], name: str) -> Any:
    """Return a field by its name or dotted path, or None."""
    if name in fields:
        return fields[name]
    value: Any = fields
    for part in name.split("."):
        if not isinstance(value, dict) or part not in value:
            return None
        value = value[part]
    return value
