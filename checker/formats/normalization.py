"""Normalises a history's records to Jepsen's layout: its field names, two events per call, and nanoseconds."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from checker.events import HistoryError
from checker.formats.records import CLIENT, Record, coerce_int, record_of, time_of

#: What a field can be mapped to. `call`, `return` and `result` belong to records that hold a whole operation.
FIELDS = (
    "process",
    "type",
    "f",
    "value",
    "key",
    "time",
    "error",
    "token",
    "client",
    "call",
    "return",
    "result",
    "ignore",
)

UNITS_NS = {"ns": 1, "us": 1_000, "ms": 1_000_000, "s": 1_000_000_000}

#: Where Porcupine's operations usually keep each part, in lower case.
_OPERATION = {
    "process": (CLIENT, "process", "clientid", "client_id", "client"),
    "f": ("f", "op", "input.op", "input.operation", "input.type"),
    "key": ("key", "input.key"),
    "value": ("value", "input.value"),
    "result": ("result", "output.value", "output"),
    "error": ("error", "output.error", "output.err"),
    "succeeded": ("output.ok", "output.success"),
    "unknown": ("output.unknown",),
    "token": ("token",),
    "call": ("call",),
    "return": ("return",),
}

#: Objects with their line numbers.
Objects = Sequence[tuple[int, Any]]


@dataclass(frozen=True, slots=True)
class Layout:
    """The field names and time unit of another tool's history. Raises HistoryError for unknown values.

    `fields` maps the history's field names or dotted paths to the names in FIELDS.
    """

    fields: Mapping[str, str] = field(default_factory=dict)
    time_unit: str | None = None

    def __post_init__(self) -> None:
        if unknown := [ours for ours in self.fields.values() if ours not in FIELDS]:
            raise HistoryError(f"--map-field: found {unknown[0]!r}; expected one of {', '.join(FIELDS)}")
        if self.time_unit not in (None, *UNITS_NS):
            raise HistoryError(f"--time-unit: found {self.time_unit!r}; expected one of {', '.join(UNITS_NS)}")


def records_of(objects: Objects, layout: Layout, warnings: list[str]) -> list[Record]:
    """Convert parsed objects to records, adding a warning for each guess to `warnings`. Raises HistoryError."""
    for line, one in objects:
        if not isinstance(one, dict):
            raise HistoryError(f"expected a map for each operation, found {str(one)[:60]}", line=line)
    if layout.fields:
        _rename(objects, layout.fields)
    if objects and is_operation(objects[0][1]):
        objects = _split(objects)
    fractional = any(isinstance(time := one.get("time"), float) and not time.is_integer() for _, one in objects)
    unit = layout.time_unit or ("s" if fractional else "ns")
    records = [record_of(one, line, UNITS_NS[unit]) for line, one in objects]
    # Only leases depend on the unit.
    if layout.time_unit is None and any(map(_has_lease_and_number, records)):
        warnings.append(f"times were read in {unit}; if that is wrong, name the unit, such as --time-unit ms")
    return records


def _has_lease_and_number(record: Record) -> bool:
    leased = isinstance(record.value, dict) and "lease_ms" in record.value
    return leased and isinstance(coerce_int(record.fields.get("time")), int | float)


def is_operation(one: Mapping[Any, Any]) -> bool:
    """Return whether an object holds a whole operation, with the times of its call and its return."""
    return "call" in (str(name).lower() for name in one) and str(one.get("type")).lower() != "invoke"


def _rename(objects: Objects, fields: Mapping[str, str]) -> None:
    unused = dict(fields)
    for _, one in objects:
        flat = dict(_paths(one))
        moved = {
            CLIENT if ours == "client" else ours: flat[theirs] for theirs, ours in fields.items() if theirs in flat
        }
        for theirs in fields.keys() & flat.keys():
            unused.pop(theirs, None)
            one.pop(theirs, None)
        one.update(moved)
    if unused:
        raise HistoryError(f"--map-field: no record has the field {next(iter(unused))!r}")


def _paths(one: Mapping[Any, Any], prefix: str = "", levels: int = 4) -> Iterator[tuple[str, Any]]:
    for name, value in one.items():
        yield f"{prefix}{name}", value
        if isinstance(value, dict) and levels:
            yield from _paths(value, f"{prefix}{name}.", levels - 1)


def _split(objects: Objects) -> Objects:
    """Split each operation into an invoke and a completion event, and return the events sorted by time.

    As in Porcupine, an operation that starts exactly when another ends is concurrent with it.
    """
    events: list[tuple[float, bool, int, dict[str, Any]]] = []
    for number, (line, one) in enumerate(objects):
        flat = {path.lower(): value for path, value in _paths(one)}
        part = {name: next((flat[path] for path in paths if path in flat), None) for name, paths in _OPERATION.items()}
        for name in ("f", "call"):
            if part[name] is None:
                raise HistoryError(
                    f"the operation has no {name!r}; name its field with --map-field FIELD={name}", line=line
                )
        # Each operation is a process of its own, since client ids are optional and may overlap.
        shared = {"process": number, CLIENT: part["process"], "f": str(coerce_int(part["f"])), "key": part["key"]}
        start, end = (time_of(part[name], line, UNITS_NS["s"]) for name in ("call", "return"))
        assert start is not None
        events.append((start, False, line, shared | {"type": "invoke", "time": part["call"], "value": part["value"]}))
        if end is None or (end <= 0 and end < start):
            continue
        if end < start:
            raise HistoryError("the operation returns before its call", line=line)
        error = None if part["error"] in ("", "OK") else part["error"]
        outcome = "info" if part["unknown"] or error else "fail" if part["succeeded"] is False else "ok"
        completion = {"type": one.get("type", outcome), "time": part["return"], "value": part["result"]}
        events.append((end, True, line, shared | completion | {"error": error, "token": part["token"]}))
    return [(line, event) for _, _, line, event in sorted(events, key=lambda event: event[:2])]
