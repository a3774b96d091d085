"""Pairs the invocations and completions in other tools' histories into calls for the linearizability search."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import Any

from checker.events import HistoryError
from checker.formats import edn
from checker.formats.mapping import SYNONYMS, Names
from checker.formats.records import Record, is_client
from checker.search.calls import OPEN, Call


def calls(records: Iterable[Record], *, independent: bool = False) -> list[Call]:
    """Return the clients' calls. Raises HistoryError for records that cannot be paired.

    `independent`: values are pairs [key, value], as Jepsen's independent generators make them.
    """
    found: list[Call] = []
    waiting: dict[int | str, tuple[int, Record]] = {}
    for position, record in enumerate(records):
        process = record.process
        if process is None or not is_client(record, waiting):
            continue
        if record.type == "invoke":
            if process in waiting:
                other = waiting[process][1]
                raise HistoryError(
                    f"process {process} invokes {record.f!r} while its {other.f!r} of line {other.line} is open",
                    line=record.line,
                )
            waiting[process] = (position, record)
            continue
        if process not in waiting:
            raise HistoryError(f"process {process} completes {record.f!r} without having invoked it", line=record.line)
        start, invoke = waiting.pop(process)
        if invoke.f != record.f:
            raise HistoryError(
                f"{record.f!r} completes process {process}'s {invoke.f!r} of line {invoke.line}", line=record.line
            )
        found.append(_call(start, invoke, position, record, independent))
    found += [_call(start, invoke, OPEN, None, independent) for start, invoke in waiting.values()]
    return sorted(found, key=_start)


def _start(call: Call) -> int:
    return call.start


def _call(start: int, invoke: Record, end: int, completion: Record | None, independent: bool) -> Call:
    outcome = "info" if completion is None else completion.type
    key, value = invoke.key, invoke.value
    result = completion.value if completion is not None and outcome == "ok" else None
    if independent:
        key, value = _split(value, invoke.line)
        if outcome == "ok" and completion is not None:
            result = _split(result, completion.line)[1]
    assert invoke.process is not None
    return Call(
        process=invoke.process if invoke.client is None else invoke.client,
        f=invoke.f,
        value=value,
        result=result,
        outcome=outcome,
        start=start,
        end=OPEN if outcome == "info" else end,
        key=key if key is None or isinstance(key, str | int) else edn.write(key),
        error=None if completion is None else completion.error,
        line=invoke.line,
    )


def _split(value: Any, line: int) -> tuple[Any, Any]:
    """Split the value of a Jepsen independent test, [key value] or [key old new], into the key and the rest."""
    if not isinstance(value, list | tuple) or len(value) < 2:
        raise HistoryError(f"an independent operation needs a value [key value], found {edn.write(value)}", line=line)
    return value[0], value[1] if len(value) == 2 else list(value[1:])


def named_for(calls: Iterable[Call], names: Names, functions: Collection[str]) -> list[Call]:
    """Return the calls with their operation and error names translated to those that the model uses.

    `functions` are the operation names that the model accepts; if it is empty, the model accepts any name.
    """

    def named(call: Call) -> Call:
        f = names.functions.get(call.f, call.f)
        if functions and f not in functions and SYNONYMS.get(f) in functions:
            f = SYNONYMS[f]
        error = names.errors.get(call.error, call.error) if call.error else call.error
        return call if (f, error) == (call.f, call.error) else replace(call, f=f, error=error)

    return [named(call) for call in calls]
