"""`Record`, an event read from another tool's history before its names are mapped, and parsers for its fields."""

from __future__ import annotations

import math
import re
import sys
from collections.abc import Container, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from decimal import Decimal
from typing import Any

from checker.events import NEMESIS, HistoryError
from checker.formats import edn

TYPES = ("invoke", "ok", "fail", "info")

NANOSECONDS_PER_S = 1_000_000_000

#: Where a layout puts the lock owner. A history's own top-level `client` may mean something else.
CLIENT = "fencepost/client"

#: Fields of values that are whole numbers.
NUMBERS = ("lease_ms", "wait_ms", "token", "fence", "fencing-token", "fencing_token", "revision", "zxid")


# Records are never changed, but a frozen dataclass is five times as slow to create.
@dataclass(slots=True, unsafe_hash=True)
class Record:
    """One event of another tool's history, before conversion.

    `process` is None for the nemesis; clients have numbers or names.
    """

    line: int
    process: int | str | None
    type: str
    f: str
    value: Any = None
    key: Any = None
    time: int | None = None
    error: str | None = None
    node: str | None = None
    #: The lock owner, where the history names one that may outlive the process.
    client: int | str | None = None
    #: The object that it was read from.
    fields: Mapping[Any, Any] = field(default_factory=dict, compare=False, repr=False)


def record_of(value: Mapping[Any, Any], line: int, unit_ns: int = 1) -> Record:
    """Build a record from a map with Jepsen's fields. Raises HistoryError."""
    type, f = value.get("type"), value.get("f")
    if type not in TYPES and isinstance(type, str):
        type = type.strip().removeprefix(":").lower()
    if type not in TYPES:
        raise HistoryError(
            f"the operation has :type {edn.write(type)};"
            " :invoke, :ok, :fail or :info is needed (--map-field renames fields)",
            line=line,
        )
    if not isinstance(f, str):
        raise HistoryError(f"the operation has :f {edn.write(f)}; a name is needed", line=line)
    error, key, inner = value.get("error"), value.get("key"), value.get("value")
    client = inner["client"] if isinstance(inner, dict) and "client" in inner else value.get(CLIENT)
    process, time, node = value.get("process"), value.get("time"), value.get("node")
    # This runs for every line, so the usual types skip the conversions, and the arguments are positional.
    return Record(
        line,
        process if process.__class__ is int else process_of(process, type, line),
        sys.intern(str(type)),
        sys.intern(str(f).strip().removeprefix(":")),
        inner if inner is None or inner.__class__ is int else _with_numbers(inner),
        coerce_int(key) if isinstance(key, float) else key,
        time * unit_ns if time.__class__ is int else time_of(time, line, unit_ns),
        None if error is None else error if isinstance(error, str) else edn.write(error),
        str(node) if isinstance(node, str) else None,
        client if client is None or isinstance(client, int | str) else edn.write(coerce_int(client)),
        value,
    )


def _with_numbers(value: Any) -> Any:
    """Convert values such as "2000" and 2000.0 in numeric fields to ints, so that no lease is overlooked."""
    if type(value) in (list, tuple):  # the first part may be a key
        return type(value)(coerce_int(part) if isinstance(part, float) else part for part in value)
    if not isinstance(value, dict):
        return coerce_int(value) if isinstance(value, float) else value
    return {
        name: part if part.__class__ is int or name not in NUMBERS else coerce_int(part) for name, part in value.items()
    }


def coerce_int(value: Any) -> Any:
    """Return a whole number that was saved as text or as a float as an int, and anything else unchanged."""
    if isinstance(value, str) and re.fullmatch(r"\s*[0-9]{1,19}(\.0)?\s*", value, re.ASCII):
        return int(value.partition(".")[0])
    return int(value) if isinstance(value, float) and value.is_integer() else value


def time_of(value: Any, line: int, unit_ns: int) -> int | None:
    """Convert a date, or a number in units of `unit_ns`, to nanoseconds. Raises HistoryError."""
    if (value := coerce_int(value)) is None:
        return None
    if type(value) is int:
        return value * unit_ns
    if isinstance(value, float) and math.isfinite(value):
        return round(Decimal(repr(value)) * unit_ns)
    try:
        return round(datetime.fromisoformat(value).timestamp() * NANOSECONDS_PER_S)
    except (TypeError, ValueError):
        raise HistoryError(f"the operation has :time {edn.write(value)}; nanoseconds are needed", line=line) from None


def process_of(value: Any, type: str, line: int) -> int | str | None:
    """Return a record's process, or None for the nemesis.

    Raise HistoryError if a record other than `info` has no process, since skipping the record could hide violations.
    """
    if isinstance(value, str) and value:
        return None if value.removeprefix(":") == NEMESIS else str(value)
    if isinstance(value, float) and value.is_integer():
        return int(value)
    if isinstance(value, int) and not isinstance(value, bool):
        return value
    if value is None and type == "info":
        return None
    found = "no process" if value is None else f"the process {edn.write(value)}"
    raise HistoryError(
        f"the operation has {found}; a number or a name is needed to pair invocations and completions", line=line
    )


def is_client(record: Record, waiting: Container[int | str]) -> bool:
    """Return whether a client made the record. `waiting` has the processes with an open invocation.

    A named process that reports `info` without having invoked anything is a nemesis.
    """
    return record.process is not None and (
        isinstance(record.process, int) or record.type != "info" or record.process in waiting
    )
