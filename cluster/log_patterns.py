"""Users' regular expressions for the nodes' logs: `fail_on_log` and `when: {log: ...}`.

They run in the event loop, where a search that backtracks without end would block even the signal handlers. So each
has a time limit, and validation tries it on typical lines before any node starts.
"""

from __future__ import annotations

import re
from functools import cache
from typing import TYPE_CHECKING

from checker.events import HistoryError

if TYPE_CHECKING:
    import regex

#: Validation repeats the text of each typical line this often, which gives about 1 kB.
REPEATS = 10
#: The time limit is a budget for a series of lines.
TRIALS = 20

_COLOUR = re.compile(r"\x1b\[[0-9;]*m")
_TYPICAL_LINES = (
    "ts=1700000000123456789 level=info node=n1 role=follower term=12 leader=n2 index=4711 msg=applied key=billing",
    "2024-01-01 12:00:00,123 [main] INFO the node has become a follower in a later term and waits for its new leader",
    '{"level":"info","caller":"raft/node.go:77","digest":"9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15"}',
)
_BRACKETED_WORD = re.compile(r"(?<!\\)\[([A-Z]?[a-z]{3,}|[A-Z]{3,})\](?![*+?{])")


class LogPattern:
    """A pattern with a time limit. Once it has exceeded that, it has a `problem`, and matches nothing."""

    def __init__(self, text: str) -> None:
        from checker.recordings.logs import Regex  # slow to import, and most runs have no pattern

        self.text = text
        self.problem: str | None = None
        self._regex = Regex(text)

    def search(self, line: str) -> regex.Match[str] | None:
        try:
            return None if self.problem else self._regex.search(line)
        except HistoryError as slow:
            self.problem = str(slow)
            return None

    def select(self, output: bytes) -> list[bytes]:
        """Return the lines that match, with their line ends."""
        needles = self._regex.needles
        if needles is not None and not needles.occur_in(_COLOUR.sub("", output.decode(errors="replace"))):
            return []
        return [line for line in output.splitlines(keepends=True) if self.matches(plain(line))]

    def matches(self, line: str) -> bool:
        """Return whether the line matches, with or without its trailing spaces."""
        return any(map(self.search, {line, line.rstrip()}))


def plain(line: bytes) -> str:
    """Return a line as patterns see it: without colours and its line end."""
    return _COLOUR.sub("", line.decode(errors="replace")).rstrip("\r\n")


@cache
def problem(text: str) -> tuple[str, str] | None:
    """Return what was found and what is expected, if the text cannot serve as a pattern."""
    if text.lower() in ("true", "false", "yes", "no", "on", "off"):
        return text, f"a regular expression that the lines must match, such as 'panic' (for this word, '\\b{text}\\b')"
    try:
        re.compile(text)
        pattern = LogPattern(text)
    except (re.error, ValueError, OverflowError, RecursionError) as error:
        return f"{text!r} ({error})", "a regular expression"
    # A search ends at once in a line without the pattern's own words.
    words = re.sub(r"\\[a-zA-Z]|[][\\()*+?^$|]", "", text)
    for line in _TYPICAL_LINES * TRIALS:
        pattern.search(f"{line * REPEATS}; {words};")
    if pattern.problem:
        return f"'{text}', which takes too long on lines of 1 kB", "no nested or overlapping repetitions"
    return None


def warning(text: str) -> str | None:
    """Return a warning if the pattern seems to mean literal brackets."""
    if (found := _BRACKETED_WORD.search(text)) is None:
        return None
    literal = _BRACKETED_WORD.sub(r"\\[\1\\]", text)
    return f"{found[0]} matches any one of these letters; for the word in brackets, write '{literal}'"
