"""Splits a log into entries with named fields: text, `key=value`, JSON lines, and CSV or JSON exports."""

from __future__ import annotations

import csv
import json
import re
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import IO, Any

from checker.events import HistoryError
from checker.recordings.logs import timestamps
from checker.recordings.logs.meaning import DATE, MESSAGE, TEXT

Fields = dict[str, Any]

LINE_LENGTH_MAX = 1 << 20

#: Where structured logs and exports keep the message and the time.
_MESSAGE_FIELDS = (MESSAGE, "log", "msg", "Message", "MESSAGE", "@message", "textPayload", "line", "Line", "_raw")
_TIME_FIELDS = (
    DATE,
    "time",
    "timestamp",
    "ts",
    "@timestamp",
    "asctime",
    "_time",
    "__REALTIME_TIMESTAMP",
    "Date",
    "Time",
    "Timestamp",
)
#: Where a JSON export keeps its list of entries.
_LIST_FIELDS = ("events", "entries", "logs", "records", "results", "data", "items", "hits.hits")

_PAIR = re.compile(r'(?<![\w.@/-])([\w.@/-]++)=("(?:[^"\\]|\\.)*+"|\S*)')
_COLOUR = re.compile(r"\x1b\[[\d;]*m")
_JSON_DOCUMENT = re.compile(r'\s*(\[\s*\{\s*"|\{[ \t]*\n\s*")')
_REDIS_MONITOR = re.compile(r'(OK\s+)?\d+\.\d+ \[\d+ \S+\] "')
_SEPARATORS = re.compile(r"[\s,\[\]]*")


def entries(file: Path, named: Collection[str]) -> Iterator[tuple[int, Fields]]:
    """Yield each entry with its line number. `named` fields help to recognise a CSV header. Raises HistoryError."""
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
            elif delimiter := _delimiter(head.lstrip().partition("\n")[0], named):
                yield from _csv_export(text, delimiter)
            else:
                yield from ((number, fields_of(line)) for number, line in enumerate(_lines(text), 1) if line.strip())
    except OSError as problem:
        raise HistoryError(f"cannot be read: {problem.strerror or problem}") from None


def _lines(text: IO[str]) -> Iterator[str]:
    for number, line in enumerate(iter(lambda: text.readline(LINE_LENGTH_MAX + 1), ""), 1):
        if len(line) > LINE_LENGTH_MAX:
            raise HistoryError(f"the line is longer than {LINE_LENGTH_MAX:,} characters; remove it", line=number)
        yield line


def _delimiter(header: str, named: Collection[str]) -> str | None:
    for delimiter in ",;\t":
        columns = {column.strip(' "') for column in header.split(delimiter)}
        if len(columns & {*named, *_MESSAGE_FIELDS, *_TIME_FIELDS}) > 1 and not header.startswith("{"):
            return delimiter
    return None


def _csv_export(text: IO[str], delimiter: str) -> Iterator[tuple[int, Fields]]:
    rows = csv.reader(_lines(text), delimiter=delimiter, skipinitialspace=True, strict=True)
    try:
        header = [name.strip() for name in next(filter(any, rows))]
        for row in filter(any, rows):
            yield rows.line_num, _structured({name: cell for name, cell in zip(header, row, strict=False) if cell})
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
            if not isinstance(entry, dict):
                raise HistoryError(f"expected a JSON object for each entry, found {str(entry)[:60]!r}", line=line)
            yield line, _structured(entry | source if isinstance(source := entry.get("_source"), dict) else entry)


def _listed(value: Any) -> list[Any]:
    """Return the entries that an export wraps, or the value itself if it is an entry."""
    if isinstance(value, dict) and value.keys().isdisjoint(_MESSAGE_FIELDS):
        for name in _LIST_FIELDS:
            if isinstance(found := lookup(value, name), list):
                return found
    return [value]


def fields_of(line: str, *, nested: bool = False) -> Fields:
    """Return the fields of a line. `text` is what precedes its named fields, without a leading timestamp."""
    line = (_COLOUR.sub("", line) if "\x1b" in line else line).strip()
    found: Fields = {}
    before = line
    if line.endswith("}") and (start := line.find("{")) >= 0:
        try:
            found, before = json.loads(line[start:]), line[:start]
        except (ValueError, RecursionError):
            found = {}
    structured = bool(found)
    if not found and "=" in line and (pairs := list(_PAIR.finditer(line))):
        found, before = {pair[1]: _unquoted(pair[2]) for pair in pairs}, line[: pairs[0].start()]
    if span := timestamps.find(before if structured else line):
        found.setdefault(DATE, line[span[0] : span[1]])
        if line[: span[0]] in ("", "["):
            before = before[span[1] :].removeprefix("]")
    if before:
        found.setdefault(TEXT, before.strip())
    if structured and not nested:
        found = _structured(found)
    found.setdefault(MESSAGE, line)
    return found


def _structured(fields: Fields) -> Fields:
    """Add `date` and `message`, and the fields within the message, which in Docker's format is a whole log line."""
    for name in _TIME_FIELDS:
        if name in fields:
            fields[DATE] = fields[name]
            break
    for name in _MESSAGE_FIELDS:
        if isinstance(message := fields.get(name), str):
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
