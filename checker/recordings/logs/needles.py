"""Finds words that a line must contain to match a rule, so that other lines need not be parsed.

A rule is matched against a field, not against the raw line. But parsing changes the letters of a line in only these
ways, and `LineFilter` allows for each:

1. Colour codes are removed.
2. Backslashes are removed from quoted values, and a JSON escape such as `\\u0041` may stand for any letter.
3. A JSON value that is not a string is matched as Python prints it, with other punctuation, digits and constants.

So a *needle* has only letters, `_` and the spaces between them. A rule without one turns the filter off.
"""

from __future__ import annotations

import re
import warnings
from collections.abc import Iterable, Sequence
from re import _parser  # type: ignore[attr-defined]  # the only parser of regular expressions in Python
from typing import Any, NamedTuple

COLOUR = re.compile(r"\x1b\[[\d;]*m")

_WORDS = re.compile(r"[^\W\d]+(?: [^\W\d]+)*")
#: The letters that Python prints for JSON values, and that JSON spells differently (rule 3).
_PRINTED = ("true", "false", "none", "nan", "inf")
#: POSIX classes and fuzzy matches, which `re` accepts with another meaning.
_READ_AS_LITERALS = re.compile(r"\[:\^?[a-zA-Z]|(?<!\\)\{[\d\s<=,+]*[dies]")
REPEATS = ("MAX_REPEAT", "MIN_REPEAT", "POSSESSIVE_REPEAT")


class Needles(NamedTuple):
    """A matching text contains one of `words`. If `any_case` is set, they are in lower case."""

    words: tuple[str, ...]
    any_case: bool = False

    def occur_in(self, text: str) -> bool:
        if self.any_case:
            if not text.isascii():  # some other letters match ASCII ones when case is ignored
                return True
            text = text.lower()
        for word in self.words:  # noqa: SIM110  # three times as fast as `any`
            if word in text:
                return True
        return False


class LineFilter:
    """Decides from a raw line whether any of its fields may match a rule with these `needles`."""

    def __init__(self, needles: Needles) -> None:
        self._needles, self._occur_in = needles, needles.occur_in

    def select(self, lines: Sequence[str]) -> Sequence[int]:
        """Return the indices of the lines that pass. Most batches need no function call for each line."""
        text, any_case = "".join(lines), self._needles.any_case
        if "\x1b" in text or "\\" in text or (any_case and not text.isascii()):
            return [at for at, line in enumerate(lines) if self.passes(line)]
        if any_case:
            lines = list(map(str.lower, lines))
        return sorted({at for word in self._needles.words for at, line in enumerate(lines) if word in line})

    def passes(self, line: str) -> bool:
        if "\x1b" in line:
            line = COLOUR.sub("", line)
        if "\\" in line:
            return "\\u" in line or self._occur_in(line.replace("\\", ""))
        return self._occur_in(line)


def of_literals(texts: Iterable[str]) -> Needles | None:
    """Return the best needle of a rule that needs all of `texts`."""
    return _best(_of_literal(text) for text in texts)


def of_regex(text: str) -> Needles | None:
    """Return the needles of a regular expression, or None if none are known."""
    parsed = parse(text)
    return None if parsed is None else _of_sequence(parsed, bool(parsed.state.flags & re.IGNORECASE))


def parse(text: str) -> Any:
    """Return the syntax tree of a regular expression, or None if it uses syntax that only `regex` knows."""
    if _READ_AS_LITERALS.search(text):
        return None
    try:
        with warnings.catch_warnings(action="error"):
            return _parser.parse(text)
    except (re.error, Warning, RecursionError, OverflowError, ValueError):
        return None


def _of_sequence(items: Iterable[tuple[Any, Any]], any_case: bool) -> Needles | None:
    literal, found = "", []
    for code, argument in items:
        literal += chr(argument) if code.name == "LITERAL" else "\0"
        if code.name == "SUBPATTERN":
            found.append(_of_sequence(argument[3], any_case or bool(argument[1] & re.IGNORECASE)))
        elif code.name == "ATOMIC_GROUP":
            found.append(_of_sequence(argument, any_case))
        elif code.name in REPEATS and argument[0] > 0:
            found.append(_of_sequence(argument[2], any_case))
        elif code.name == "BRANCH":
            found.append(either([_of_sequence(branch, any_case) for branch in argument[1]]))
    return _best([_of_literal(literal, any_case), *found])


def _of_literal(text: str, any_case: bool = False) -> Needles | None:
    words = [word for word in _WORDS.findall(text) if not any(word.lower() in printed for printed in _PRINTED)]
    if any_case:
        words = [word.lower() for word in words if word.isascii()]
    return Needles((max(words, key=len),), any_case) if words else None


def either(branches: Sequence[Needles | None]) -> Needles | None:
    """Return the needles of a text that matches at least one of several rules."""
    known = [one for one in branches if one is not None]
    if len(known) < len(branches):
        return None
    any_case = any(one.any_case for one in known)
    return Needles(tuple(word.lower() if any_case else word for one in known for word in one.words), any_case)


def _best(candidates: Iterable[Needles | None]) -> Needles | None:
    return max(filter(None, candidates), key=lambda one: min(map(len, one.words)), default=None)
