"""Turns other tools' records into the events of a lock history.

The token is the value itself, or a field such as `:token` or `:fence` in or beside the value. A release that names no
token gets the last one granted to its client.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import msgspec

from checker.events import NEMESIS, Event, HistoryError
from checker.formats.records import Record, coerce_int, is_client
from checker.operations import OPERATIONS

#: Other names for our operations.
SYNONYMS: Mapping[str, str] = {
    "lock": "acquire",
    "try-lock": "acquire",
    "trylock": "acquire",
    "grab": "acquire",
    "unlock": "release",
    "free": "release",
    "keepalive": "renew",
    "extend": "renew",
    "query": "inspect",
    "holder": "inspect",
}

#: Where tokens are looked for in a value that is a map.
TOKEN_FIELDS = ("token", "fence", "fencing-token", "fencing_token", "revision", "zxid")

#: Other fields of a value that claims use.
KEPT_FIELDS = {"lease_ms": int | float, "wait_ms": int | float, "guarded": bool}

#: Other tools' names for the errors that report the lock's state.
ERRORS: Mapping[str, str] = {
    "held": "held",
    "locked": "held",
    "already-locked": "held",
    "not-held": "not-held",
    "not-owner": "not-held",
    "not-lock-owner": "not-held",
}

#: Named clients that a warning lists.
NAMES_SHOWN_MAX = 20


@dataclass(frozen=True, slots=True)
class Names:
    """Maps the names that another tool's history uses to Fencepost's.

    `functions` and `errors` map operation and error names. `token` is the field that holds the token, and `key` is the
    key for operations that name none.
    """

    functions: Mapping[str, str] = field(default_factory=dict)
    errors: Mapping[str, str] = field(default_factory=dict)
    token: str | None = None
    key: str = "lock"

    def function(self, name: str) -> str | None:
        if name in self.functions:
            return self.functions[name]
        name = str(name) if name in OPERATIONS else name.lower()
        return name if name in OPERATIONS else SYNONYMS.get(name)

    def observation(self, error: str | None) -> str | None:
        """Return Fencepost's name for an error, or the error itself if it has no mapping."""
        if error is None:
            return None
        return self.errors.get(error) or ERRORS.get(error, error)

    def token_of(self, value: Any) -> int | None:
        if _is_map(value):
            value = self._token_field(value)
        return value if type(value) is int else None

    def token_beside(self, record: Record) -> int | None:
        """Return the token in a field of the record itself, rather than of its value."""
        value = self._token_field(record.fields)
        return token if value is not None and type(token := coerce_int(value)) is int else None

    def _token_field(self, fields: Mapping[Any, Any]) -> Any:
        for name in TOKEN_FIELDS if self.token is None else (self.token,):
            if name in fields:
                return fields[name]
        return None


def _is_map(value: object) -> bool:
    """Return whether the value is a Mapping, without the slow abstract check for the usual types."""
    return value is not None and isinstance(value, (dict, Mapping))


def numbered(records: Sequence[Record]) -> tuple[list[Record], list[str]]:
    """Replace client names with process numbers.

    Return the new records and, if any name was replaced, a warning that shows which name got which number.
    """
    if not any(isinstance(record.process, str) for record in records):
        return list(records), []
    numbers: dict[str, int] = {}
    free = max((record.process for record in records if isinstance(record.process, int)), default=-1) + 1
    found = []
    for record in records:
        process = record.process
        if isinstance(process, str):
            process = numbers.setdefault(process, free + len(numbers)) if is_client(record, numbers) else None
        found.append(record if process == record.process else replace(record, process=process))
    if not numbers:
        return found, []
    some = ", ".join(f"{name!r} is {number}" for name, number in list(numbers.items())[:NAMES_SHOWN_MAX])
    more = f" and {len(numbers) - NAMES_SHOWN_MAX} more" if len(numbers) > NAMES_SHOWN_MAX else ""
    return found, [f"clients with names were numbered: {some}{more}"]


def own_events(records: Sequence[Record]) -> list[Event] | None:
    """Return the records as events if they are in Fencepost's format except for number notation; otherwise None."""
    if not all("index" in one.fields and (one.process is None or (one.key and one.f in OPERATIONS)) for one in records):
        return None
    if any(isinstance(one.value, Mapping) and not one.value.keys().isdisjoint(TOKEN_FIELDS[1:]) for one in records):
        return None
    objects = [
        {
            **one.fields,
            "index": index,
            "process": coerce_int(one.fields.get("process")),
            "time": one.time,
            "value": one.value,
        }
        for index, one in enumerate(records)
    ]
    try:
        return msgspec.convert(objects, list[Event])
    except msgspec.ValidationError:
        return None


def to_events(records: Iterable[Record], names: Names) -> list[Event]:
    """Convert records to events. Raises HistoryError for unknown operations, missing tokens and unnumbered clients."""
    for theirs, ours in names.functions.items():
        if ours not in OPERATIONS:
            raise HistoryError(f"cannot map {theirs!r} to {ours!r}; expected one of {', '.join(OPERATIONS)}")
    records = list(records)
    _require_lock_history(records, names)
    functions = {f: names.function(f) for f in {record.f for record in records}}
    events: list[Event] = []
    granted: dict[tuple[Any, str], int] = {}
    timed = False
    time = 0
    for index, record in enumerate(records):
        timed = timed or record.time is not None
        # A missing time is the previous record's, or the position if there is none.
        time = record.time if record.time is not None else time if timed else index
        if isinstance(record.process, str):
            raise HistoryError(f"process {record.process!r} must be a number", line=record.line)
        if record.process is None:
            events.append(Event(index, time, NEMESIS, "info", str(record.f), None, _nemesis_value(record.value)))
            continue
        f = functions[record.f]
        assert f is not None
        key = names.key if record.key is None else str(record.key)
        value = _value(record, f, key, names, granted)
        error = names.observation(record.error) if record.type in ("fail", "info") else None
        error = None if error is None else str(error)
        events.append(Event(index, time, record.process, record.type, f, key, value, error, record.node))  # type: ignore[arg-type]
    return events


def _require_lock_history(records: Sequence[Record], names: Names) -> None:
    """Raise HistoryError for a history of another kind of object, and name the model that checks it."""
    from checker.search.models import advice

    clients = [record for record in records if record.process is not None]
    functions = {str(record.f) for record in clients}
    if unknown := {f for f in functions if names.function(f) is None}:
        strange = next(record for record in clients if record.f in unknown)
        shown = (
            advice(functions)
            or f"; --map {strange.f}=acquire (for example) renames it, and --model checks other objects"
        )
        raise HistoryError(f"{strange.f!r} is not a lock operation{shown}", line=strange.line)
    spelled = {name.lower() for name in functions}
    if clients and spelled <= {"read", "write"} and not any(_names_token(record, names) for record in clients):
        raise HistoryError(
            f"these are not lock operations{advice(functions)}; if the values are fencing tokens, pass --token value",
            line=clients[0].line,
        )


def _names_token(record: Record, names: Names) -> bool:
    """Return whether a field is named as a token. Without a lock, a bare number is more likely a register's value."""
    named = isinstance(record.value, Mapping) or names.token is not None
    return (named and names.token_of(record.value) is not None) or names.token_beside(record) is not None


def _value(
    record: Record, f: str, key: str, names: Names, granted: dict[tuple[Any, str], int]
) -> dict[str, Any] | None:
    owner = record.process if record.client is None else record.client, key
    if record.type == "invoke":
        extra = _kept(record.value)
        if f in ("release", "renew", "write"):
            token = granted.get(owner) if (token := _token(record, names)) is None else token
            if token is None:
                raise HistoryError(
                    f"{record.f!r} names no token, and {owner[0]!r} was granted none before; without tokens, check it"
                    " with a model (such as --model owner-mutex)",
                    line=record.line,
                )
            return {"token": token, **extra}
        return extra or None
    if record.type == "ok" and f in ("acquire", "inspect", "read"):
        token = _token(record, names)
        if f == "acquire":
            if token is None:
                raise HistoryError(
                    f"{record.f!r} was granted without a token; name the token's field with --token FIELD or, for a"
                    " lock without tokens, use a model (such as --model owner-mutex)",
                    line=record.line,
                )
            granted[owner] = token
        return {"token": token}
    return None


def _token(record: Record, names: Names) -> int | None:
    token = names.token_of(record.value)
    if token is None or (names.token in record.fields and not _is_map(record.value)):
        return names.token_beside(record)
    return token


def _kept(value: Any) -> dict[str, Any]:
    if not _is_map(value):
        return {}
    return {name: value[name] for name, kind in KEPT_FIELDS.items() if name in value and isinstance(value[name], kind)}


def _nemesis_value(value: Any) -> dict[str, Any] | None:
    if value is None:
        return None
    return plain if isinstance(plain := _plain(value), dict) else {"value": plain}


def _plain(value: Any) -> Any:
    """Return the value without EDN's keyword and symbol types."""
    if isinstance(value, Mapping):
        return {str(name): _plain(item) for name, item in value.items()}
    if isinstance(value, list | tuple):
        return [_plain(item) for item in value]
    return str(value) if isinstance(value, str) else value


@dataclass(frozen=True, slots=True)
class Suspicion:
    """A warning about a line that is well-formed but probably a recording mistake."""

    line: int
    problem: str

    def describe(self) -> str:
        return f"line {self.line}: {self.problem}"

    words = describe  # the released name


#: Parts of errors that suggest an unknown outcome.
_UNKNOWN_OUTCOME_HINTS = (
    "timeout",
    "timed-out",
    "timed out",
    "connection",
    "unknown",
    "interrupted",
    "closed",
    "reset",
)

#: The most warnings of one kind to show, since a recorder's mistake repeats.
SUSPICIONS_MAX = 3


def lint(records: Sequence[Record]) -> list[Suspicion]:
    """Return the probable recording mistakes, by line."""
    found: dict[str, list[Suspicion]] = {}

    def suspect(kind: str, record: Record, problem: str) -> None:
        found.setdefault(kind, []).append(Suspicion(record.line, problem))

    waiting: dict[Any, Record] = {}
    retired: dict[Any, Record] = {}
    time: int | None = None
    for record in records:
        if record.time is not None:
            if time is not None and record.time < time:
                suspect("time", record, f"time goes back, from {time} to {record.time}")
            time = record.time
        process = record.process
        if not is_client(record, waiting):
            continue
        if record.type == "invoke":
            if process in waiting:
                other = waiting[process]
                suspect("open", record, f"process {process} has two operations open; the other is on line {other.line}")
            if process in retired:
                line = retired.pop(process).line
                suspect("reused", record, f"process {process} continues after the unknown outcome of line {line}")
            waiting[process] = record
            continue
        if waiting.pop(process, None) is None:
            suspect("orphan", record, f"process {process} completes an operation that it has not invoked")
        if record.type == "info":
            retired[process] = record
        if record.type == "fail" and any(doubt in (record.error or "").lower() for doubt in _UNKNOWN_OUTCOME_HINTS):
            suspect(
                "doubt",
                record,
                f"{record.f!r} failed with {record.error!r}: if its outcome is unknown, its type should be info",
            )
        if record.type == "ok" and record.error is not None:
            suspect("error", record, f"{record.f!r} has type ok but also the error {record.error!r}")
    shown: list[Suspicion] = []
    for kind in found.values():
        shown += kind[:SUSPICIONS_MAX]
        if more := kind[SUSPICIONS_MAX:]:
            shown.append(Suspicion(more[0].line, f"and {len(more)} more problems like the one on line {kind[0].line}"))
    return sorted(shown, key=_line)


def _line(suspicion: Suspicion) -> int:
    return suspicion.line
