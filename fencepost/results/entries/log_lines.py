"""Reads one line of a server's log: its level and message if it is structured, and its kind."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

#: The usual names of the fields of a structured line, in lower case.
_MESSAGES = ("msg", "message", "@message", "@m")
_LEVELS = ("level", "severity", "lvl", "s", "@level", "@l", "levelname", "log.level", "error_severity")
#: The fields that say when and where a line was written, and those that hold its details.
_ORIGINS = ("t", "ts", "time", "timestamp", "@timestamp", "@t", "caller", "logger", "c", "id", "ctx", "svc", "pid")
_DETAILS = ("attr", "fields", "data")
#: A longer value is a dump, which would hide the next line's message.
_VALUE_CHARACTERS_MAX = 300
_GAP = "  "

_JSON_FIELD = re.compile(r'"([\w@.-]+)": ?"((?:[^"\\]|\\.)*)')
_LOGFMT_FIELD = re.compile(r'(?:^| )([\w@.-]+)=(?:"((?:[^"\\]|\\.)*)"|(\S*))')
_LOGFMT = re.compile(r"\w+=\S.*\b(msg|message)=|(msg|message)=")
#: The first form is that of Redis.
_LEADING_TIME = re.compile(
    r"^\d+:[CMSX] \d\d \w{3} \d{4} [\d:.]+ |^ *(\[\d+] )?\[?\d{4}[-/]\d\d[-/]\d\d[T ][\d:.,]+(Z| UTC|[+-][\d:]+)?]? +"
)
_JAVA_PACKAGE = re.compile(r"(?<!\S)(?:[a-z]\w*\.){2,}(?=[A-Z])")
_PARAMETER = re.compile(r"[\w.+/-]*\d[\w.+/-]*")
_LEVEL = r"^[{0}](  |\d{{4}} )|\b[{0}] \| |\b({1})\b|(?i:\[({1})]|\blevel=({1})\b)"
_WARNING = re.compile(_LEVEL.format("W", "WARN|WARNING|WRN") + r"|(^|\.\d{3} )# ")
_ERROR = re.compile(_LEVEL.format("EFC", "ERROR|ERR|FATAL|FTL|PANIC|CRIT|CRITICAL") + r"|^(panic|(?i:fatal|error)): ")
_ERROR_FIELD = re.compile(r"\berr(or)?=.*")
_CONNECTION = re.compile(
    r"connection ?(reset|refused|aborted|timed out)|broken ?pipe|no route to host|(network|host) is unreachable"
    r"|\b(dial|streaming|pipelining)\b|\bconnection (to|with|from)\b"
    r"|i/o timeout|\bE(CONNRESET|CONNREFUSED|PIPE|TIMEDOUT|HOSTUNREACH)\b"
    r"|\b(TimeoutError|socket\.timeout|RemoteDisconnected|IncompleteRead\w*|SocketTimeoutException|EOFException)\b",
    re.IGNORECASE,
)


def readable(line: str) -> str:
    """Return a line in JSON or logfmt as its level, its message and its short details. Any other is unchanged."""
    fields = _fields(line.strip())
    message = next((fields.pop(name) for name in _MESSAGES if isinstance(fields.get(name), str)), None)
    if message is None:
        return line
    level = next((str(fields.pop(name)).upper() for name in _LEVELS if name in fields), "")
    return _GAP.join(filter(None, (level, " ".join(message.split()), " ".join(_details(fields)))))


def kind(text: str) -> str:
    """Return what the lines have in common that one statement writes about one error. `text` is `readable`."""
    level, gap, rest = text.partition(_GAP)
    if gap and level.isalpha() and level.isupper():
        error = _ERROR_FIELD.search(rest)
        text = f"{level} {rest.partition(_GAP)[0]} {error[0] if error else ''}"
    return _PARAMETER.sub("0", text)


def gravity(text: str) -> int:
    """Return 2 for an error, 1 for a warning, and otherwise 0."""
    return 2 if _ERROR.search(text) else int(bool(_WARNING.search(text)))


def is_of_connection(text: str) -> bool:
    """Return whether a line is about a connection that was made, closed or lost, as in every fault."""
    return bool(_CONNECTION.search(text))


def message(text: str) -> str:
    """Return a line without its time, its level and its logger's name."""
    return re.sub(r"^.*?\b(ERROR|ERR|WARN(ING)?)\b\W*(\S+ - )?(?=.)", "", untimed(text))


def untimed(text: str) -> str:
    """Return a line without the date and time at its start."""
    return _LEADING_TIME.sub("", text)


def shortened(text: str, width: int) -> str:
    """Return a text within `width` columns, cut between words if it has any."""
    if len(text) <= width:
        return text
    if len(text := _JAVA_PACKAGE.sub("", text)) <= width:
        return text
    start = text[: width - 3]
    return f"{(start.rpartition(' ')[0] if ' ' in start[width // 2 :] else start[:-1]).rstrip()} ..."


def _fields(line: str) -> dict[str, Any]:
    if line.startswith("{"):
        try:
            found = msgspec.json.decode(line, type=dict[str, Any])
        except (msgspec.DecodeError, RecursionError):  # a long line was cut
            texts = dict(reversed(_JSON_FIELD.findall(line)))
            found = {name: text for name, text in texts.items() if name.lower() in (*_MESSAGES, *_LEVELS)}
    elif _LOGFMT.match(line):
        found = {name: quoted or bare for name, quoted, bare in _LOGFMT_FIELD.findall(line)}
    else:
        return {}
    return {name.lower() if name.lower() in (*_MESSAGES, *_LEVELS) else name: value for name, value in found.items()}


def _details(fields: Mapping[str, Any]) -> Iterator[str]:
    nested = (fields[name] for name in _DETAILS if isinstance(fields.get(name), dict))
    own = {name: value for name, value in fields.items() if name.lower() not in _ORIGINS}
    for group in (own, *nested):
        for name, value in group.items():
            if isinstance(value, dict) and name in ("err", "error"):
                yield f"{name}={msgspec.json.encode(value).decode()}"
            elif isinstance(value, str | int | float) and len(str(value)) <= _VALUE_CHARACTERS_MAX:
                yield f"{name}={' '.join(str(value).split())}"
