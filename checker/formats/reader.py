"""Reads other tools' histories into records."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import islice
from typing import Any

from checker.events import HistoryError
from checker.formats import edn
from checker.formats.detection import Format, bytes_of, detect, parse_log_line
from checker.formats.normalization import Layout, records_of
from checker.formats.records import Record, process_of
from checker.history import cut_warning, paused_collector, read_events, require_short_lines


def read_records(path: str | os.PathLike[str], format: Format = Format.AUTO) -> list[Record]:
    """Return a file's records. Raises HistoryError with the file and line."""
    return read_file(path, format)[0]


@paused_collector()
def read_file(
    path: str | os.PathLike[str], format: Format = Format.AUTO, layout: Layout | None = None
) -> tuple[list[Record], list[str]]:
    """Return a file's records and warnings. Raises HistoryError with the file and line."""
    warnings: list[str] = []
    if format is Format.AUTO:
        format = detect(path)
    layout = layout or Layout()
    try:
        if format is Format.JSONL and layout == Layout():
            return _of_events(path)
        data = bytes_of(path)
        require_short_lines(data)
        try:
            text = data.decode("utf-8-sig")
        except UnicodeDecodeError as problem:
            line = data.count(b"\n", 0, problem.start) + 1
            raise HistoryError(f"not UTF-8: {problem.reason}", line=line) from None
        if format is Format.JEPSEN_LOG:
            values = _of_log(text)
        elif format in (Format.JSON, Format.JSONL):
            values = _json(text, warnings)
        else:
            values = edn.read_all(text, unwrap=True)
        records = records_of(list(values), layout, warnings)
        if not records:
            raise HistoryError("no operation was found in the file")
    except HistoryError as problem:
        raise HistoryError(problem.problem, line=problem.line, path=str(path)) from None
    return records, warnings


def _of_events(path: str | os.PathLike[str]) -> tuple[list[Record], list[str]]:
    events, warnings = read_events(path)
    for event in events:
        _require_shallow(event.value, event.index + 1)
    records = [
        Record(
            line=event.index + 1,
            process=process_of(event.process, event.type, event.index + 1),
            type=event.type,
            f=event.f,
            value=event.value,
            key=event.key,
            time=event.time,
            error=event.error,
            node=event.node,
        )
        for event in events
    ]
    return records, warnings


def _require_shallow(value: Any, line: int) -> None:
    level = [value]
    for _ in range(edn.DEPTH_MAX + 1):
        containers = [one.values() if isinstance(one, dict) else one for one in level if isinstance(one, (dict, list))]
        if not containers:
            return
        level = [part for one in containers for part in one]
    raise HistoryError(edn.TOO_DEEP, line=line)


_BETWEEN_VALUES = re.compile(r"[\s,]*")


def _is_cut(text: str, problem: json.JSONDecodeError) -> bool:
    """Return whether the JSON error `problem` suggests that the text is merely truncated."""
    return not text.endswith("}") or problem.pos >= len(text) or problem.msg.startswith("Unterminated string")


def _json(text: str, warnings: list[str]) -> Iterator[tuple[int, Any]]:
    """Yield each value with its line, from a sequence or an array. A truncated last line adds a warning."""
    lines = edn.Lines(text)
    decode = json.JSONDecoder().raw_decode
    opened = re.match(r"\s*\[", text)
    at = _BETWEEN_VALUES.match(text, opened.end() if opened else 0).end()  # type: ignore[union-attr]
    while at < len(text):
        if opened and text[at] == "]":
            if text[at + 1 :].strip():
                raise HistoryError("not JSON: there is more after the end of the array", line=lines.at(at))
            return
        line, start = lines.at(at), at
        try:
            value, at = decode(text, at)
        except json.JSONDecodeError as problem:
            if opened or "\n" in text[at:].strip() or not _is_cut(text.rstrip(), problem):
                raise HistoryError(f"not JSON: {problem.msg}", line=problem.lineno) from None
            warnings.append(cut_warning(line, len(text[at:].encode())))
            return
        except RecursionError:
            raise HistoryError(edn.TOO_DEEP, line=line) from None
        except ValueError:
            raise HistoryError("a number has too many digits", line=line) from None
        if at - start > 2 * edn.DEPTH_MAX:
            _require_shallow(value, line)
        yield line, value
        at = _BETWEEN_VALUES.match(text, at).end()  # type: ignore[union-attr]
    if opened:
        raise HistoryError("not JSON: the array is never closed", line=lines.at(len(text)))


def _of_log(text: str) -> Iterator[tuple[int, Any]]:
    for number, line in enumerate(text.splitlines(), 1):
        found = parse_log_line(line)
        if found is None:
            continue
        process, type, rest = found
        try:
            f, value, error = _parts(rest)
            who = _first(process)
        except HistoryError as problem:
            raise HistoryError(problem.problem, line=number) from None
        if type in ("info", "fail") and error is None and isinstance(value, edn.Keyword):
            value, error = None, str(value)
        yield number, {"process": who, "type": type, "f": str(f), "value": value, "error": error}


# Logs repeat a few processes and operations. Their values are shared, and never changed.
@lru_cache(maxsize=1024)
def _first(text: str) -> Any:
    return next((value for _, value in edn.read_all(text)), None)


@lru_cache(maxsize=1024)
def _parts(rest: str) -> tuple[Any, Any, str | None]:
    """Split the rest of a Jepsen log line into function, value and error.

    The error is plain text, not EDN. Pasted logs have spaces for tabs.
    """
    f, tab, after = rest.partition("\t")
    text, _, error = after.partition("\t")
    if tab:
        return _first(f), _first(text), error.strip().removeprefix(":") or None
    found = edn.read_all(rest)
    pair = [value for _, value in islice(found, 2)]
    try:
        more = " ".join(str(value) for _, value in found)
    except HistoryError:
        more = rest.strip()
    return pair[0] if pair else None, pair[1] if len(pair) > 1 else None, more or None
