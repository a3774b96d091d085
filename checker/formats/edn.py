"""Reads and writes the subset of EDN, Clojure's data notation, that Jepsen's histories use.

Keywords become `Keyword`, a subclass of str. Vectors and lists become lists, and a tagged value becomes the value
without its tag (`#jepsen.history.Op{...}` is a map). The reader tracks line numbers.

A history is mostly plain maps whose entries repeat. Each distinct entry of those is parsed once (`_Entries`), so equal
values may be one shared object, and must not be changed. Everything else is read token by token.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Generator, Iterator, Mapping
from fractions import Fraction
from typing import Any

from checker.events import HistoryError


class Keyword(str):
    """An EDN keyword such as `:name`, stored without the colon."""

    __slots__ = ()


class Symbol(str):
    """An EDN symbol: a name without a colon or quotes."""

    __slots__ = ()


#: One token, with the space before it. Compiled only when EDN is read: each `check` loads this module.
_TOKEN = r"""(?xs)
    [\s,]*+(?:
    (?P<keyword>:[^\s,;"()\[\]{}\\]+)
  | (?P<space>;[^\n]*|\Z)
  | (?P<open>\#\{|[\[({])
  | (?P<close>[\])}])
  | (?P<string>"(?:[^"\\]++|\\.)*+")
  | (?P<discard>\#_)
  | (?P<special>\#\#(?:-?Inf|NaN))
  | (?P<regex>\#"(?:[^"\\]|\\.)*")
  | (?P<opaque>\#<[^>\n]*>+)
  | (?P<quote>\#')
  | (?P<namespace>\#:{1,2}[\w.*+!?<>=/$&%-]*)
  | (?P<tag>\#[A-Za-z][\w.*+!?<>=/$&%-]*)
  | (?P<char>\\(?:newline|return|space|tab|formfeed|backspace|u[0-9A-Fa-f]{4}|.))
  | (?P<number>[+-]?\d[\w.+/-]*)
  | (?P<symbol>[^\s,;"()\[\]{}\\#:\d][^\s,;"()\[\]{}\\]*)
    )
    """

_PLAIN = r'[^{}"\\;#]*+'
_PLAIN_STRING = r'"[^"\\]*+"'
_INNER_MAP = rf"\{{{_PLAIN}(?:{_PLAIN_STRING}{_PLAIN})*+\}}"
#: A map, perhaps a record, without escapes, comments or tags, and with at most one level of maps inside.
_PLAIN_MAP = rf"[\s,]*+(?:#[A-Za-z][\w.]*+)?\{{({_PLAIN}(?:(?:{_PLAIN_STRING}|{_INNER_MAP}){_PLAIN})*+)\}}"
_ATOM = r'[^\s,"()\[\]{}]++'
_VECTOR = r'\[(?:[^"()\[\]{}]++|\[[^"()\[\]{}]*+\])*+\]'
#: One entry of such a map. Anything else takes all the rest.
_ENTRY = rf"(?s)[\s,]*+(:{_ATOM} (?:{_ATOM}|{_PLAIN_STRING}|{_INNER_MAP}|{_VECTOR})|.+)"
#: So many distinct entries are remembered.
ENTRIES_MAX = 50_000

_SPACE = re.compile(r"[\s,]*")
_ESCAPES = {"n": "\n", "t": "\t", "r": "\r", "b": "\b", "f": "\f"}
_ESCAPE = re.compile(r"\\(u[0-9A-Fa-f]{4}|.)", re.DOTALL)
_CHARS = {"newline": "\n", "return": "\r", "space": " ", "tab": "\t", "formfeed": "\f", "backspace": "\b"}
_CLOSES = {"[": "]", "(": ")", "{": "}", "#{": "}"}
_SPECIAL = {"##Inf": float("inf"), "##-Inf": float("-inf"), "##NaN": float("nan")}
_NAMES = {"nil": None, "true": True, "false": False}

#: The levels of nesting in a value of any format. Models and messages process values recursively.
DEPTH_MAX = 200
TOO_DEEP = "values are nested too deeply"

#: Marks that the next value is discarded (`#_`).
_DISCARD = object()


class Lines:
    """Maps positions in a text to lines, counted from 1."""

    def __init__(self, text: str) -> None:
        self._starts = [match.end() for match in re.finditer("\n", text)]

    def at(self, position: int) -> int:
        return bisect_right(self._starts, position) + 1


class _Entries(dict[str, tuple[Keyword, Any]]):
    """Maps the text of a map's entry, such as `:f :read`, to its key and value. Raises ValueError for other text."""

    def __init__(self) -> None:
        self.split = re.compile(_ENTRY).findall
        self._names: dict[str, Keyword] = {}

    def __missing__(self, entry: str) -> tuple[Keyword, Any]:
        name, _, text = entry.partition(" ")
        if (key := self._names.get(name)) is None:
            if not re.fullmatch(f":{_ATOM}", name):
                raise ValueError(entry)
            key = self._names[name] = Keyword(name[1:])
        if text.isdigit():
            if len(text) > 3:  # times and indexes do not repeat
                return key, int(text)
            value: Any = int(text)
        elif text[:2] == "{:" and text.find("}") == len(text) - 1 and text.count("{") == 1:
            value = dict(map(self.__getitem__, self.split(text[1:-1])))
        elif text[:1] == "[" and text[-1:] == "]" and text[1:-1].replace(" ", "").isdigit():
            value = list(map(int, text[1:-1].split()))
        else:
            try:
                ((_, value),) = _read(text, False, None)
            except HistoryError:
                raise ValueError(entry) from None
        if len(self) >= ENTRIES_MAX:
            self.clear()
        self[entry] = key, value
        return key, value


def read_all(text: str, *, unwrap: bool = False) -> Iterator[tuple[int, Any]]:
    """Yield the values in a text, each with the line where it starts. Raises HistoryError, with the line.

    With `unwrap`, the elements of top-level vectors and lists are yielded individually.
    """
    return _read(text, unwrap, _Entries() if unwrap else None)


def _plain_maps(text: str, position: int, lines: Lines, entries: _Entries) -> Generator[tuple[int, Any], None, int]:
    """Yield the plain maps that follow `position`, and return the position after them."""
    next_map, split, parsed = re.compile(_PLAIN_MAP).match, entries.split, entries.__getitem__
    while match := next_map(text, position):
        try:
            value = dict(map(parsed, split(match[1])))
        except ValueError:
            break
        yield lines.at(match.start(1)), value
        position = match.end()
    return position


def _read(text: str, unwrap: bool, entries: _Entries | None) -> Iterator[tuple[int, Any]]:
    lines, next_token = Lines(text), re.compile(_TOKEN).match
    stack: list[tuple[str, int, list[Any]]] = []
    wrappers: list[tuple[str, int]] = []
    pending = 0
    started = 0
    position = 0
    keywords: dict[str, Keyword] = {}
    while position < len(text):
        if entries is not None and not stack and not pending:
            position = yield from _plain_maps(text, position, lines, entries)
        match = next_token(text, position)
        if match is None:
            position = _SPACE.match(text, position).end()  # type: ignore[union-attr]
            what = (
                "an unterminated string" if text[position] == '"' else f"unexpected {text[position : position + 20]!r}"
            )
            raise HistoryError(f"not EDN: {what}", line=lines.at(position))
        kind = match.lastgroup
        assert kind is not None
        token, position = match[kind], match.end()
        # Most tokens are known keywords within a map.
        if stack and token in keywords and (items := stack[-1][2])[-1:] != [_DISCARD]:
            items.append(keywords[token])
            continue
        here = match.start(kind)
        if kind in ("space", "tag", "namespace", "quote"):
            continue
        if not stack and not pending:
            started = here
        if kind == "discard":
            if stack:
                stack[-1][2].append(_DISCARD)
            else:
                pending += 1
            continue
        if unwrap and not stack and not pending and token in ("[", "("):
            wrappers.append((token, here))
            continue
        if unwrap and not stack and wrappers and token == _CLOSES[wrappers[-1][0]]:
            wrappers.pop()
            continue
        if kind == "open":
            stack.append((token, here, []))
            if len(stack) > DEPTH_MAX:
                raise HistoryError(TOO_DEEP, line=lines.at(here))
            continue
        if kind == "close":
            if not stack:
                raise HistoryError(f"not EDN: {token!r} closes nothing", line=lines.at(here))
            opened, where, items = stack.pop()
            if _CLOSES[opened] != token:
                raise HistoryError(
                    f"not EDN: {token!r} closes the {opened!r} of line {lines.at(where)}", line=lines.at(here)
                )
            value = _collection(opened, items, lines.at(where))
        elif kind == "keyword":
            # A history repeats a few keywords, so they are shared.
            value = keywords.get(token) or keywords.setdefault(token, Keyword(token[1:]))
        else:
            value = _scalar(kind, token, lines.at(here) if kind == "number" else 0)
        if stack:
            items = stack[-1][2]
            if items and items[-1] is _DISCARD:
                items.pop()
            else:
                items.append(value)
        elif pending:
            pending -= 1
        else:
            yield lines.at(started), value
    unclosed = [*wrappers, *((opened, where) for opened, where, _ in stack)]
    if unclosed:
        opened, where = unclosed[0]
        raise HistoryError(f"not EDN: the {opened!r} is never closed", line=lines.at(where))


def _collection(opened: str, items: list[Any], line: int) -> Any:
    if opened in ("[", "("):
        return items
    if opened == "#{":
        return sorted(items, key=str)
    if len(items) % 2:
        raise HistoryError("not EDN: a map with a key that has no value", line=line)
    pairs = zip(items[0::2], items[1::2], strict=True)
    return {name if type(name) is Keyword else _key(name): value for name, value in pairs}


def _key(value: Any) -> Any:
    return value if isinstance(value, str | int | float | bool | None) else write(value)


def _scalar(kind: str, token: str, line: int) -> Any:
    if kind == "number":
        return _number(token, line)
    if kind in ("regex", "opaque"):
        return token
    if kind == "string":
        return _ESCAPE.sub(_unescaped, token[1:-1]) if "\\" in token else token[1:-1]
    if kind == "char":
        name = token[1:]
        return _CHARS.get(name) or (chr(int(name[1:], 16)) if len(name) == 5 else name)
    if kind == "special":
        return _SPECIAL[token]
    return _NAMES[token] if token in _NAMES else Symbol(token)


def _unescaped(match: re.Match[str]) -> str:
    code = match.group(1)
    return chr(int(code[1:], 16)) if len(code) == 5 else _ESCAPES.get(code, code)


def _ratio(token: str) -> Fraction:
    return Fraction(token)


def _number(token: str, line: int) -> int | float | Fraction:
    plain = token.rstrip("NM")
    for read in (int, _of_base, float, _ratio):
        try:
            return read(plain)
        except (ValueError, ZeroDivisionError):
            pass
    raise HistoryError(f"not EDN: {token[:40]!r} is not a number", line=line)


def _of_base(text: str) -> int:
    """Parse an integer with a radix, such as 0x1f or 2r101."""
    base, _, digits = text.lower().partition("r")
    return int(digits, int(base)) if digits else int(text, 16 if "x" in base else 10)


def write(value: Any) -> str:
    """Return a value as one line of EDN. Wrap a string in Keyword to write a keyword."""
    if value is None:
        return "nil"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, Keyword):
        return f":{value}"
    if isinstance(value, Symbol):
        return str.__str__(value)
    if isinstance(value, str):
        text = value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n").replace("\t", "\\t")
        return '"' + text.replace("\r", "\\r") + '"'
    if isinstance(value, float) and value != value:
        return "##NaN"
    if isinstance(value, float) and value in (float("inf"), float("-inf")):
        return "##Inf" if value > 0 else "##-Inf"
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{write(name)} {write(item)}" for name, item in value.items()) + "}"
    if isinstance(value, set | frozenset):
        return "#{" + " ".join(sorted(map(write, value))) + "}"
    if isinstance(value, list | tuple):
        return "[" + " ".join(map(write, value)) + "]"
    return str(value)
