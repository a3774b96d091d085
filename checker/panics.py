"""Finds the message with which a program died in the end of its log."""

from __future__ import annotations

import re
from collections.abc import Sequence

#: A runtime prints these as it ends the process, and then a stack trace of any length: Go, Rust and Java.
_HEADER = re.compile(r"\b(?:panic|fatal error): .+|\bpanicked at .+|(?<=Exception in thread \"main\" ).+")
#: Rust gives the place on one line, and the message on the next.
_MESSAGE_FOLLOWS = re.compile(r"panicked at \S+:$")
#: A program logs these itself, so they count only among its last lines.
_LAST_WORDS = (
    re.compile(r'"(?:level|s)": ?"(?:panic|fatal|F)".*?"msg": ?"((?:[^"\\]|\\.)*)"', re.IGNORECASE),
    re.compile(r'\blevel=(?:panic|fatal) .*?msg="([^"]*)"'),
    re.compile(r"^\s*F\d{4} \S+ +\d+ \S+\] (.+)"),
    re.compile(r"(?:\b(?:PANIC|FATAL)\b|\[(?:FTL|fatal)\])\W*(.+)"),
    re.compile(r"(\b[Aa]ssertion\b.*\bfailed\b.*)"),
)
#: The end of a Python traceback.
_EXCEPTION = re.compile(r"^\s*([\w.]*(?:Error|Exception)\b.*)")
#: A word with a digit: a count, an address, a time, or the name of a node or key.
_NUMBERED = re.compile(r"[^\W_]*\d[^\W_]*")
MESSAGE_CHARACTERS = 120


def header(lines: Sequence[str]) -> slice | None:
    """Return the lines with which a runtime last announced a panic; None if there are none."""
    for place in reversed(range(len(lines))):
        if _HEADER.search(lines[place]):
            return slice(place, place + (2 if _MESSAGE_FOLLOWS.search(lines[place].rstrip()) else 1))
    return None


def message(lines: Sequence[str]) -> str:
    """Return a program's dying message without its numbers, which differ each time; empty if there is none."""
    return without_numbers(dying_message(lines))


def without_numbers(text: str) -> str:
    """Return the start of a message, with N for each word that has a digit."""
    return " ".join(_NUMBERED.sub("N", text).split())[:MESSAGE_CHARACTERS]


def dying_message(lines: Sequence[str]) -> str:
    """Return the panic, uncaught exception or fatal line in the end of a log; empty if there is none."""
    if (found := header(lines)) is not None:
        announced = _HEADER.search(" ".join(lines[found]))
        assert announced is not None
        return announced[0].partition(" [recovered")[0]
    if lines and (exception := _EXCEPTION.search(lines[-1])):
        return exception[1]
    for line in reversed(lines):
        for pattern in _LAST_WORDS:
            if logged := pattern.search(line):
                return logged[1]
    return ""
