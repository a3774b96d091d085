"""Detects a history's format.

jsonl       ours: one JSON object a line
json        other tools' events or call/return records, one per line or in an array
edn         Jepsen's history.edn: one map a line, or one vector of maps
jepsen-log  Jepsen's history.txt, its jepsen.log, and lines of its log as Porcupine's test data has them
kv-log      Porcupine's key-value logs: {:process 0, :type :invoke, :f :get, :key "7", :value nil}
"""

from __future__ import annotations

import json
import os
import re
from enum import StrEnum
from pathlib import Path

from checker.events import HistoryError
from checker.formats.normalization import is_operation


class Format(StrEnum):
    AUTO = "auto"
    JSONL = "jsonl"
    JSON = "json"
    EDN = "edn"
    JEPSEN_LOG = "jepsen-log"
    KV_LOG = "kv-log"


#: Bytes at the start of a file that detection reads.
HEAD_BYTES = 1 << 16

#: The signature of Jepsen's binary format.
_JEPSEN = b"JEPSEN"


def detect(path: str | os.PathLike[str]) -> Format:
    """Detect a history file's format from its first lines. Raises HistoryError if it is unreadable or unknown."""
    data = bytes_of(path, HEAD_BYTES)
    if data.startswith(_JEPSEN):
        raise HistoryError(
            "Jepsen's binary format is not supported; use the history.edn in the same directory", path=str(path)
        )
    text = data.decode("utf-8-sig", "replace")
    if len(data) < HEAD_BYTES and not text.strip():
        raise HistoryError("the history is empty: there is nothing to check", path=str(path))
    for line in text.splitlines():
        start = line.strip()
        if not start or start.startswith((";", "# ", "//")):
            continue
        if re.match(r'[\[\s]*(\{\s*("|$)|$)', start) and not re.match(r"[\[\s]*\{\s*:", text[text.index(start) :]):
            return Format.JSONL if _is_ours(text) else Format.JSON
        if start.startswith("{:process") and ":key" in start:
            return Format.KV_LOG
        if start[0] in "{[(#":
            return Format.EDN
        break
    if any(map(parse_log_line, text.splitlines())) or "jepsen." in text:
        return Format.JEPSEN_LOG
    known = ", ".join(format.value for format in Format if format is not Format.AUTO)
    raise HistoryError(
        f"cannot detect the history's format; name it with --format ({known}), or check a log with --fields",
        line=1,
        path=str(path),
    )


def _is_ours(text: str) -> bool:
    """Return whether the lines are in Fencepost's own format: integer indexes and times, and object values.

    Malformed lines count as Fencepost's format.
    """
    for line in text.splitlines()[:-1] or [text]:
        try:
            event = json.loads(line) if line.strip() else {}
        except (ValueError, RecursionError):
            return not text.lstrip().startswith("[")
        if not isinstance(event, dict) or is_operation(event):
            return False
        if event and event.keys().isdisjoint(("index", "type", "f")):
            return False
        if "type" in event and "f" in event:
            numbered = type(event.get("index")) is int and type(event.get("time")) is int
            typed = any(word != word.strip().lower() for word in (event["type"], event["f"]) if isinstance(word, str))
            if typed or not numbered or not isinstance(event.get("value"), dict | None):
                return False
            if isinstance(event.get("process"), float) or isinstance((event.get("value") or {}).get("token"), float):
                return False
    return True


def bytes_of(path: str | os.PathLike[str], most: int = -1) -> bytes:
    try:
        with Path(path).open("rb") as file:
            return file.read(most)
    except OSError as problem:
        raise HistoryError(f"cannot be read: {problem.strerror or problem}", path=str(path)) from None


_TYPE = re.compile(r"\s:(invoke|ok|fail|info)\s+")


def parse_log_line(line: str) -> tuple[str, str, str] | None:
    """Parse a Jepsen log line into process, type and remaining text; return None if it is not an operation.

    The process is preceded by nothing (history.txt) or by the name of a Jepsen logger.
    """
    match = _TYPE.search(line)
    if match is None:
        return None
    before = line[: match.start()].rsplit(None, 3)
    if not before:
        return None
    *logger, process = before
    if logger and logger[-1] == "-":
        logger.pop()
    if logger and not logger[-1].startswith("jepsen."):
        return None
    return process, match[1], line[match.end() :]
