"""Reads a field map: which fields of a log say what of a lock."""

from __future__ import annotations

from pathlib import Path

from checker.recordings.logs import EVENTS, GRANTED, LATE_NS, Constant, Meaning, Source
from fencepost.scenario import values
from fencepost.scenario.yaml_file import InvalidValueError, Item, Problem, ScenarioError, open_yaml

FIELDS = ("time", "event", "events", "key", "process", "host", "lease", "late")

_A_FIELD = "the name of a field of the log"
_A_SOURCE = "the name of a field of the log, or {is: VALUE} for what is the same in all lines"


def load(path: Path) -> Meaning:
    """Raises ScenarioError with every problem that was found."""
    root = open_yaml(path, "a field map")
    try:
        fields = root.fields(FIELDS)
    except InvalidValueError as wrong:
        raise ScenarioError([Problem(str(path), None, "", wrong.found, wrong.remedy)]) from None
    nowhere: Source = ""
    found = Meaning(
        time=fields.need("time", values.text(_A_FIELD), "", _A_FIELD),
        event=fields.need("event", values.text(_A_FIELD), "", _A_FIELD),
        events=fields.need("events", _events, {}, f"what the log says, for some of {', '.join(EVENTS)}"),
        key=fields.need("key", _source, nowhere, _A_SOURCE),
        process=fields.need("process", _process, (), "the fields that tell who it was, such as [host, pid]"),
        host=fields.get("host", _source, None),
        lease=fields.get("lease", _source, None),
        late_ns=fields.get("late", values.time_ns, LATE_NS),
    )
    root.document.finish()
    return found


def _events(item: Item) -> dict[str, tuple[str, ...]]:
    fields = item.fields(EVENTS)
    nothing: tuple[str, ...] = ()
    found = {event: fields.get(event, _texts, nothing) for event in EVENTS if event in fields}
    if GRANTED not in found:
        raise InvalidValueError(item.found(), f"{GRANTED} among them, which says that a client has the lock")
    return found


def _texts(item: Item) -> tuple[str, ...]:
    what = "a text of the log, or a list of them"
    return item.each(what, values.text(what)) if item.is_list() else (item.text(what),)


def _process(item: Item) -> tuple[Source, ...]:
    if item.is_empty():
        raise InvalidValueError(item.found(), "at least one field")
    return item.each("fields", _source) if item.is_list() else (_source(item),)


def _source(item: Item) -> Source:
    if item.is_mapping():
        return Constant(item.fields(("is",)).need("is", lambda one: one.text("a value"), "", "a value"))
    return item.text(_A_SOURCE)
