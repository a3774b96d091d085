"""Reads a field map: a YAML file that translates an application's log lines into lock events."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, tzinfo
from pathlib import Path
from typing import TypeVar
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from checker.recordings.logs.field_map import (
    DATE,
    EVENTS,
    GRANTED,
    HOLDS,
    LATE_NS,
    MESSAGE,
    Constant,
    FieldMap,
    Regex,
    Source,
)
from fencepost.basics.exits import UserError
from fencepost.scenario.syntax import value_parsers
from fencepost.scenario.syntax.yaml_document import InvalidValueError, Item, one_of, open_yaml

T = TypeVar("T")

FIELDS = (
    "events",
    "key",
    "process",
    "event",
    "time",
    "pattern",
    "host",
    "lease",
    "late",
    "optional",
    "reentrant",
    "silent_stop",
    "timezone",
    "time_format",
)

#: The field maps that can be named instead of a file.
SHIPPED = {path.stem: path for path in sorted((Path(__file__).parents[2] / "templates" / "fields").glob("*.yaml"))}

_A_FIELD = "the name of a field of the log"
_A_SOURCE = "the name of a field of the log, or {is: VALUE} for a constant"


def load(path: Path) -> FieldMap:
    """Read a field map, given its path or the name of a shipped one. Raises UserError, ScenarioError."""
    if str(path) in SHIPPED and not path.is_file():
        path = SHIPPED[str(path)]
    elif not path.suffix and not path.exists():
        raise UserError(f"--fields: found {str(path)!r}; expected a YAML file or one of {', '.join(SHIPPED)}")
    root = open_yaml(path, "a field map")
    fields = root.top_fields(FIELDS)
    nowhere: Source = ""
    found = FieldMap(
        time=fields.get("time", value_parsers.text(_A_FIELD), DATE),
        event=fields.get("event", value_parsers.text(_A_FIELD), MESSAGE),
        events=fields.need("events", _events, {}, f"rules for some of {', '.join(EVENTS)}"),
        key=fields.need("key", _source, nowhere, _A_SOURCE),
        process=fields.need(
            "process", _one_or_more(_source), (), "the fields that identify a client, such as [host, pid]"
        ),
        host=fields.get("host", _source, None),
        lease=fields.get("lease", _lease, None),
        late_ns=fields.get("late", value_parsers.time_ns, LATE_NS),
        patterns=fields.get("pattern", _one_or_more(_regex), ()),
        optional=fields.get("optional", _one_or_more(one_of(EVENTS)), ()),
        time_format=fields.get("time_format", value_parsers.text("a strptime format"), None),
        reentrant=fields.get("reentrant", Item.boolean, False),
        silent_stop=fields.get("silent_stop", Item.boolean, False),
        timezone=fields.get("timezone", _timezone, None),
    )
    root.document.finish()
    return found


def _events(item: Item) -> dict[str, tuple[str | Regex, ...]]:
    fields = item.fields(EVENTS)
    nothing: tuple[str | Regex, ...] = ()
    # `holds` comes last, so that a broad rule such as "*" takes only the remaining lines.
    events = sorted((event for event in EVENTS if event in fields), key=lambda event: event == HOLDS)
    if GRANTED not in events and HOLDS not in events:
        raise InvalidValueError(
            item.found(), f"a rule for {GRANTED} or {HOLDS}, which show that a client holds the lock"
        )
    return {event: fields.get(event, _one_or_more(_rule), nothing) for event in events}


def _one_or_more(parse: Callable[[Item], T]) -> Callable[[Item], tuple[T, ...]]:
    def parse_all(item: Item) -> tuple[T, ...]:
        if item.is_empty():
            raise InvalidValueError(item.found(), "at least one value")
        return item.each("values", parse) if item.is_list() else (parse(item),)

    return parse_all


def _rule(item: Item) -> str | Regex:
    if item.is_mapping():
        return item.fields(("regex",)).need("regex", _regex, Regex(""), "a regular expression")
    return item.text("text to match in the log, with * as a wildcard, or {regex: EXPRESSION}")


def _regex(item: Item) -> Regex:
    text = item.text("a regular expression")
    try:
        return Regex(text)
    except ValueError as problem:
        raise InvalidValueError(item.found(), f"a valid regular expression ({problem})") from None


def _timezone(item: Item) -> tzinfo | None:
    expected = 'a time zone, such as Europe/Berlin or "+02:00"'
    text = item.text(expected)
    try:
        return datetime.strptime(text, "%z").tzinfo if text.startswith(("+", "-")) else ZoneInfo(text)
    except (ValueError, OSError, ZoneInfoNotFoundError):
        raise InvalidValueError(item.found(), expected) from None


def _lease(item: Item) -> Source:
    source = _source(item)
    return Constant(source) if isinstance(source, str) and source[:1].isdigit() else source


def _source(item: Item) -> Source:
    if item.is_mapping():
        return Constant(item.fields(("is",)).need("is", lambda one: one.text("a value"), "", "a value"))
    return item.text(_A_SOURCE)
