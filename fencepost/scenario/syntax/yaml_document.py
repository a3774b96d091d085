"""Reads YAML while tracking each value's line and field path, so that errors can point to them.

Files are untrusted, so no objects are constructed: `yaml_parsing` yields a node tree, from which only plain scalars,
lists and mappings are read. A tag such as `!!python/object` is reported as an invalid value. Aliases let a few lines
describe a tree of any size, so the number of values visited is limited to `VALUES_MAX`.

Unambiguous variations are accepted: `"5"` for a number, `KILL` for kill, `Time limit` for time_limit, a single name for
a list, and any detectable encoding.

Reading continues after a problem: value parsers raise `InvalidValueError`, and `Fields` collects the errors.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache
from pathlib import Path
from typing import TypeVar

import yaml

from cluster.quantities import normalize_characters
from fencepost.scenario.syntax.yaml_decoding import text_of
from fencepost.scenario.syntax.yaml_parsing import TOO_MANY, VALUES_MAX, LimitError, compose

T = TypeVar("T")

BYTES_MAX = 1_000_000
_FOUND_CHARACTERS_MAX = 60

#: YAML 1.1 reads 010 as 8 and 1:30 as 90. Authors never intend that, so neither is accepted as a number.
_DECIMAL = re.compile(r"([+-]?(?:0|[1-9][0-9]{0,19}))(?:\.0{1,2})?", re.ASCII)
_FLOATING = re.compile(r"[+-]?(?:[0-9]{1,30}(?:\.[0-9]{0,30})?|\.[0-9]{1,30})(?:[eE][+-]?[0-9]{1,3})?", re.ASCII)
#: 1,000 is ambiguous: one thousand in some locales, one in others.
_GROUPED = re.compile(r"[0-9]{1,3}([,._ '\u2019][0-9]{3})+", re.ASCII)
_NAME = re.compile(r"[\w. -]{1,60}", re.ASCII)
_BOOLEANS = {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}
#: Typographic quotes from word processors, which YAML treats as ordinary characters.
_TYPED_QUOTES = re.compile("^[\u201c\u201d\u201e\u2018\u2019\u201a](.*)[\u201c\u201d\u2018\u2019]$")

_STR, _NULL = "tag:yaml.org,2002:str", "tag:yaml.org,2002:null"
#: Scalar types that are read as their source text, so that version 7.10 does not become 7.1.
_PLAIN = {_STR, *(f"tag:yaml.org,2002:{name}" for name in ("int", "float", "bool", "timestamp"))}


@dataclass(frozen=True, slots=True)
class Problem:
    """A problem in a file: its location, what was found and what is expected.

    `line` starts at 1. It is None if the problem concerns the whole file or a value from elsewhere.
    """

    file: str
    line: int | None
    field: str
    found: str
    remedy: str

    def __str__(self) -> str:
        where = self.file if self.line is None else f"{self.file}:{self.line}"
        named = f"{where}: {self.field}" if self.field else where
        return f"{named}: found {self.found}; expected {self.remedy}"


class ScenarioError(Exception):
    """An unusable file. `problems` lists every problem found; `str()` prints one per line."""

    def __init__(self, problems: Iterable[Problem]) -> None:
        self.problems = tuple(problems)
        super().__init__("\n".join(map(str, self.problems)))


class InvalidValueError(Exception):
    """A value was rejected. `remedy` describes what is expected instead of `found`."""

    def __init__(self, found: str, remedy: str) -> None:
        super().__init__(found, remedy)
        self.found = found
        self.remedy = remedy


@dataclass(slots=True)
class Document:
    """The state of a file being read: its name, the problems so far and the line of each field."""

    file: str
    problems: list[Problem] = field(default_factory=list)
    lines: dict[str, int] = field(default_factory=dict)
    visited: int = 0
    #: The absent fields that an unknown field was probably meant to be. Their absence is no second mistake.
    misspelt: set[str] = field(default_factory=set)

    def add_problem(self, path: str, found: str, remedy: str) -> None:
        """Record a problem at the line of the field `path`, or of its nearest enclosing field."""
        self.problems.append(Problem(self.file, self._line(path), path, found, remedy))

    def broken(self, path: str) -> bool:
        """Return whether a problem was recorded for the field, an ancestor or a descendant."""
        wrong = (*(problem.field for problem in self.problems), *self.misspelt)
        return any(_within(one, path) or _within(path, one) for one in wrong)

    def finish(self) -> None:
        """Raise ScenarioError with the recorded problems in line order, if there are any."""
        if self.problems:
            raise ScenarioError(sorted(self.problems, key=lambda problem: problem.line or 0))

    def visit(self) -> None:
        self.visited += 1
        if self.visited > VALUES_MAX:
            self.add_problem("", TOO_MANY, "a smaller file")
            self.finish()

    def _line(self, path: str) -> int | None:
        while path and path not in self.lines:
            path = _parent(path)
        return self.lines.get(path)


@dataclass(frozen=True, slots=True)
class Item:
    """A value in a file. `path` locates it from the root, such as `nemesis[1].target`."""

    document: Document
    path: str
    node: yaml.Node

    def fields(self, allowed: Collection[str], guesses: Mapping[str, str] | None = None) -> Fields:
        """Read a mapping, recording unknown and repeated fields. Raises InvalidValueError for other types.

        `guesses` maps top-level names that users tend to try to the paths of the right fields.
        """
        if not isinstance(self.node, yaml.MappingNode):
            raise InvalidValueError(self.found(), f"fields: {', '.join(allowed)}")
        items: dict[str, Item] = {}
        unknown: dict[str, int] = {}
        for key_node, value_node in self.node.value:
            self.document.visit()
            line = key_node.start_mark.line + 1
            name = Item(self.document, "", key_node).name()
            name = match_name(name, allowed) or name
            path = f"{self.path}.{name}" if self.path else name
            if name in allowed and value_node.tag == _NULL:
                self.document.lines[path] = line  # a null field counts as absent
            elif guesses and name in guesses:
                self.document.misspelt.add(guesses[name].partition(".")[0])
                remedy = " under ".join(f"`{part}`" for part in reversed(guesses[name].split(".")))
                self.document.problems.append(Problem(self.document.file, line, path, "an unknown field", remedy))
            elif name not in allowed:
                unknown[name] = len(self.document.problems)
                remedy = choice(name, allowed)
                if self.node.flow_style and value_node.tag == _NULL:
                    remedy = "name: value (inside braces a comma ends a value, so write 1.5s and [n1, n2])"
                self.document.problems.append(Problem(self.document.file, line, path, "an unknown field", remedy))
            elif name in items:
                remedy = "each field once"
                self.document.problems.append(Problem(self.document.file, line, path, "this field twice", remedy))
            else:
                self.document.lines[path] = line
                items[name] = Item(self.document, path, value_node)
        fields = Fields(self.document, self.path, items)
        for name, position in unknown.items():
            close = difflib.get_close_matches(name, allowed, n=1)
            if close and close[0] not in items:
                self.document.misspelt.add(fields.path_of(close[0]))
            else:
                fields.unexplained.append(position)
        return fields

    def top_fields(self, allowed: Collection[str], guesses: Mapping[str, str] | None = None) -> Fields:
        """Read the `fields` of a file's root. Raises ScenarioError if that is not a mapping."""
        try:
            return self.fields(allowed, guesses)
        except InvalidValueError as wrong:
            raise _unusable(Path(self.document.file), wrong.found, wrong.remedy) from None

    def pairs(self, remedy: str) -> list[tuple[Item, Item]]:
        """Return the keys and values of a mapping whose keys the user chooses. Raises InvalidValueError."""
        if not self.is_mapping():
            raise InvalidValueError(self.found(), remedy)
        return [(Item(self.document, "", key), Item(self.document, "", value)) for key, value in self.node.value]

    def items(self, what: str) -> list[Item]:
        """Read a list of `what`. A single value or comma-separated text also counts. Raises InvalidValueError."""
        if isinstance(self.node, yaml.SequenceNode):
            nodes = self.node.value
        elif isinstance(self.node, yaml.MappingNode):
            nodes = [self.node]
        elif self.node.tag == _STR and self.node.value.strip():
            marks = self.node.start_mark, self.node.end_mark
            nodes = [yaml.ScalarNode(_STR, part.strip(), *marks) for part in self.node.value.split(",")]
        else:
            raise InvalidValueError(self.found(), f"a list of {what}")
        items = []
        for position, node in enumerate(nodes):
            self.document.visit()
            path = f"{self.path}[{position}]"
            self.document.lines[path] = node.start_mark.line + 1
            items.append(Item(self.document, path, node))
        return items

    def each(self, what: str, parse: Callable[[Item], T]) -> tuple[T, ...]:
        """Parse each element of a list of `what`. Elements that `parse` rejects are recorded and skipped."""
        values = []
        for item in self.items(what):
            try:
                values.append(parse(item))
            except InvalidValueError as wrong:
                self.document.add_problem(item.path, wrong.found, wrong.remedy)
        return tuple(values)

    def has_field(self, *names: str) -> bool:
        """Return whether the value is a mapping that has this field. Each further name is a field inside the last."""
        node: yaml.Node | None = self.node
        for name in names:
            if not isinstance(node, yaml.MappingNode):
                return False
            node = next((value for key, value in node.value if key.value == name), None)
        return node is not None

    def is_empty(self) -> bool:
        """Return whether the value is an empty list."""
        return isinstance(self.node, yaml.SequenceNode) and not self.node.value

    def is_list(self) -> bool:
        return isinstance(self.node, yaml.SequenceNode)

    def is_mapping(self) -> bool:
        return isinstance(self.node, yaml.MappingNode)

    def text(self, remedy: str) -> str:
        """Return a scalar's source text, even for a number, date or boolean.

        Raises InvalidValueError with `remedy` for other values.
        """
        if isinstance(self.node, yaml.ScalarNode) and self.node.tag in _PLAIN:
            return _TYPED_QUOTES.sub(r"\1", str(self.node.value))
        raise InvalidValueError(self.found(), remedy)

    def integer(self, low: int, high: int) -> int:
        """Read a decimal integer from `low` to `high` inclusive. Raises InvalidValueError."""
        remedy = f"a whole number from {low} to {high}"
        text = normalize_characters(self.text(remedy))
        match = _DECIMAL.fullmatch(text)
        if match is None and _GROUPED.fullmatch(text):
            raise InvalidValueError(self.found(), f"{remedy}, without digit separators")
        if match is None or not low <= int(match[1]) <= high:
            raise InvalidValueError(self.found(), remedy)
        return int(match[1])

    def boolean(self) -> bool:
        """Read true/false, yes/no or on/off. Raises InvalidValueError."""
        word = normalize_characters(self.text("true or false")).lower()
        if word not in _BOOLEANS:
            raise InvalidValueError(self.found(), "true or false")
        return _BOOLEANS[word]

    def number(self) -> float | None:
        """Return the value if it is a plain decimal number, else None."""
        if isinstance(self.node, yaml.ScalarNode) and self.node.tag in _PLAIN:
            text = normalize_characters(self.text(""))
            return float(text) if _FLOATING.fullmatch(text) else None
        return None

    def name(self) -> str:
        """Return the value as a mapping key, or a short description of the value if it is not a valid key."""
        if isinstance(self.node, yaml.ScalarNode) and _NAME.fullmatch(self.node.value):
            return str(self.node.value)
        return self.found()

    def found(self) -> str:
        """Describe the value briefly for an error message."""
        if isinstance(self.node, yaml.SequenceNode):
            return "a list" if self.node.value else "an empty list"
        if isinstance(self.node, yaml.MappingNode):
            return "a mapping"
        if self.node.tag == _NULL:
            return "nothing"
        text = str(self.node.value)
        if len(text) > _FOUND_CHARACTERS_MAX:
            text = text[:_FOUND_CHARACTERS_MAX] + "..."
        return repr(text)


@dataclass(frozen=True, slots=True)
class Fields:
    """The fields of one mapping."""

    document: Document
    path: str
    items: dict[str, Item]
    #: The unknown fields that resemble no absent one, as positions in the document's problems.
    unexplained: list[int] = field(default_factory=list)

    def path_of(self, name: str) -> str:
        return f"{self.path}.{name}" if self.path else name

    def __contains__(self, name: str) -> bool:
        return name in self.items

    def get(self, name: str, parse: Callable[[Item], T], default: T) -> T:
        """Parse a field. Return `default` if it is absent or invalid, and record the problem if it is invalid."""
        item = self.items.get(name)
        if item is None:
            return default
        try:
            return parse(item)
        except InvalidValueError as wrong:
            self.document.add_problem(item.path, wrong.found, wrong.remedy)
            return default

    def need(self, name: str, parse: Callable[[Item], T], stand_in: T, remedy: str) -> T:
        """Parse a required field. If it is absent or invalid, record the problem and return `stand_in`.

        `remedy` describes the expected value when the field is absent.
        """
        path = self.path_of(name)
        if name in self.items or path in self.document.misspelt:
            return self.get(name, parse, stand_in)
        if self.unexplained:  # probably another word for it, such as `duration` for `for`
            position = self.unexplained.pop(0)
            problem = self.document.problems[position]
            self.document.problems[position] = replace(problem, found=f"{problem.found}, and no `{name}`")
            self.document.misspelt.add(path)
        else:
            self.document.add_problem(path, "nothing", remedy)
        return stand_in


def choice(name: str, allowed: Collection[str]) -> str:
    """Return the "expected ..." text for an unknown `name`: the allowed names and the closest match."""
    listing = f"one of {', '.join(allowed)}"
    close = difflib.get_close_matches(name, allowed, n=1)
    return f"{listing} (did you mean {close[0]}?)" if close else listing


def match_name(name: str, allowed: Iterable[str]) -> str | None:
    """Return the allowed name that matches, ignoring case and word separators, or None."""
    plain = _plain(name)
    return next((known for known in allowed if known == name or _plain(known) == plain), None)


@lru_cache(maxsize=1024)
def _plain(name: str) -> str:
    return re.sub(r"[ _-]+", "-", normalize_characters(name)).lower()


def one_of(allowed: Collection[str]) -> Callable[[Item], str]:
    """Return a parser that accepts one of the allowed names."""

    def parse(item: Item) -> str:
        name = item.text(f"one of {', '.join(allowed)}")
        meant = match_name(name, allowed)
        if meant is None:
            raise InvalidValueError(item.found(), choice(name, allowed))
        return meant

    return parse


def open_yaml(path: Path, what: str) -> Item:
    """Return the root of a YAML file. `what` names it in errors, such as "a scenario". Raises ScenarioError."""
    text = _read(path, what)
    try:
        node = compose(text)
    except yaml.MarkedYAMLError as problem:
        mark = problem.problem_mark or problem.context_mark
        found = ": ".join(part for part in ("a syntax error", problem.context, problem.problem) if part)
        remedy = "valid YAML, indented with spaces" if "'\\t'" in found else "valid YAML"
        raise _unusable(path, found, remedy, None if mark is None else mark.line + 1) from None
    except yaml.reader.ReaderError as problem:
        line = text.count("\n", 0, problem.position) + 1
        found = f"the character {text[problem.position]!r}"
        raise _unusable(path, found, "text without control characters", line) from None
    except LimitError as problem:
        remedy = "a smaller file" if problem.found == TOO_MANY else what
        raise _unusable(path, problem.found, remedy, problem.line) from None
    if node is None:
        raise _unusable(path, "an empty file", what)
    return Item(Document(str(path)), "", node)


def has_any_field(path: Path, *names: str) -> bool:
    """Return whether a file has one of these top-level fields; False if it is not YAML."""
    try:
        return any(map(open_yaml(path, "a file").has_field, names))
    except ScenarioError:
        return False


def _read(path: Path, what: str) -> str:
    try:
        with path.open("rb") as file:
            content = file.read(BYTES_MAX + 1)
    except FileNotFoundError:
        raise _unusable(path, "no such file", f"the path of {what}") from None
    except IsADirectoryError:
        raise _unusable(path, "a folder", f"the path of {what}") from None
    except (OSError, ValueError) as problem:  # ValueError: a path with a null byte
        reason = problem.strerror if isinstance(problem, OSError) else str(problem)
        raise _unusable(path, f"a file that cannot be read ({reason})", f"the path of {what}") from None
    if len(content) > BYTES_MAX:
        raise _unusable(path, f"more than {BYTES_MAX} bytes", what)
    try:
        return text_of(content, str(path))
    except UnicodeDecodeError as problem:
        line = content.count(b"\n", 0, problem.start) + 1
        remedy = "text in a recognizable encoding: save it as UTF-8"
        raise _unusable(path, f"the byte 0x{content[problem.start]:02x}", remedy, line) from None


def _unusable(path: Path, found: str, remedy: str, line: int | None = None) -> ScenarioError:
    return ScenarioError([Problem(str(path), line, "", found, remedy)])


def _parent(path: str) -> str:
    return path[: max(path.rfind("."), path.rfind("["), 0)]


def _within(inner: str, outer: str) -> bool:
    return inner == outer or (inner.startswith(outer) and inner[len(outer)] in ".[")
