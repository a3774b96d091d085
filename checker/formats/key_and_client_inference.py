"""Recognises how other tools name keys and clients. Each guess comes with a warning that says how to override it."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from checker.formats.mapping import Names
from checker.formats.records import Record, coerce_int

#: Fields in or beside `value` that name the lock.
_LOCK_FIELDS = ("key", "lock", "lock-name", "lock_name")


def has_keyed_values(records: Sequence[Record]) -> bool:
    """Return whether values are `[key value]`, as in Jepsen's independent tests and Maelstrom's lin-kv.

    A register may itself hold pairs, so one operation must prove it: `[key nil]`, or a cas of `[key [old new]]`.
    """
    invokes = [one for one in records if one.type == "invoke" and one.process is not None]
    if not all(one.key is None and isinstance(one.value, list | tuple) and len(one.value) in (2, 3) for one in invokes):
        return False
    return any(
        _is_scalar(one.value[0]) and (len(one.value) == 3 or isinstance(one.value[1], list | tuple))
        if one.f == "cas"
        else one.f not in ("write", "put", "add", "enqueue") and one.value[1] is None
        for one in invokes
    )


def with_locks_in_values(
    records: Sequence[Record], names: Names, *, tokens: bool
) -> tuple[Sequence[Record], list[str]]:
    """Return the records with `key` set to the lock's name where another field holds it, and warnings about guesses.

    The name may be in one of `_LOCK_FIELDS` or in `value`. But `value` could also name the client, and giving each
    client its own key would hide every overlap. Differing values are therefore read as lock names only if two clients
    use the same one. If `tokens` are expected, integer values are read as names only if the token is in a separate
    field.
    """
    own = [one for one in records if one.process is not None]
    invokes = [one for one in own if one.type == "invoke"]
    if any(one.key is not None for one in invokes):
        return records, []
    for name in _LOCK_FIELDS:
        if invokes and all(_is_scalar(_field(one, name)) for one in invokes):
            several = len({_field(one, name) for one in invokes}) > 1
            return _keyed(records, partial(_field, name=name)), [f"`{name}` was read as the lock's name"] * several
    acquired = {one.value for one in invokes if _acquires(names.function(one.f) or one.f) and _is_scalar(one.value)}
    if not acquired or not all(_is_scalar(one.value) and one.value in acquired for one in invokes):
        return records, []
    if (
        tokens
        and all(isinstance(name, int) for name in acquired)
        and all(names.token_beside(one) is None for one in own)
    ):
        return records, []
    if len(acquired) > 1 and not _is_shared(own):
        return records, ["all operations were taken to be on one lock; if `value` names it, use --map-field value=key"]
    guess = "`value` was read as the lock's name; if there is only one lock, use --map-field value=ignore"
    return _keyed(records, lambda one: one.value), [guess] if len(acquired) > 1 else []


def _acquires(f: str) -> bool:
    return f in ("acquire", "read-lock", "write-lock")


def _field(record: Record, name: str) -> Any:
    """Return a field of the record's value or, failing that, of the record itself."""
    found = record.value.get(name) if isinstance(record.value, dict) else None
    found = record.fields.get(name) if found is None else found
    return coerce_int(found) if isinstance(found, float) else found


def _keyed(records: Sequence[Record], key_of: Callable[[Record], Any]) -> list[Record]:
    """Give each operation the key that its invocation names."""
    found, keys = [], {}
    for one in records:
        if one.type == "invoke":
            keys[one.process] = key_of(one)
        if one.process is not None and one.process in keys:
            key = keys[one.process]
            one = replace(one, key=key, value=None if one.value == key else one.value)
        found.append(one)
    return found


def _is_shared(records: Sequence[Record]) -> bool:
    """Return whether two different clients invoke operations with the same `value`.

    A process that ended with an `info` is not counted, because its client continues under a new process number.
    """
    users: dict[Any, Any] = {}
    retired = set()
    for one in records:
        if one.type == "info":
            retired.add(one.process)
        elif one.type == "invoke":
            if (previous := users.get(one.value, one.process)) != one.process and previous not in retired:
                return True
            users[one.value] = one.process
    return False


def with_clients(records: Sequence[Record]) -> Sequence[Record]:
    """Copy each process's client name to all of its records. Jepsen's Hazelcast tests name it only in replies."""
    if all(one.client is None for one in records):
        return records
    answered: dict[int, Any] = {}
    latest: dict[Any, Any] = {}
    invoked: dict[Any, int] = {}
    for position, one in enumerate(records):
        if one.type == "invoke":
            invoked[one.process] = position
        elif one.client is not None and one.process in invoked:
            answered[invoked[one.process]] = latest[one.process] = one.client
    if not answered:
        return records
    threads = _threads(latest)
    by_thread = {process % threads: client for process, client in latest.items()} if threads else {}
    found = []
    for position, one in enumerate(records):
        if position in answered:
            latest[one.process] = answered[position]
        elif threads and isinstance(one.process, int) and one.process not in latest:
            latest[one.process] = by_thread.get(one.process % threads)
        found.append(one if one.client is not None else replace(one, client=latest.get(one.process)))
    return found


def _threads(clients: Mapping[Any, Any]) -> int:
    """Infer the test's number of threads from its process numbers; return 0 if that is not possible.

    After an `info`, Jepsen gives a client a new process number by adding the number of threads.
    """
    if not all(isinstance(process, int) for process in clients):
        return 0
    first: dict[Any, int] = {}
    step = math.gcd(*(process - first.setdefault(client, process) for process, client in clients.items()))
    return step if step and len({process % step for process in first.values()}) == len(first) else 0


def _is_scalar(value: object) -> bool:
    return isinstance(value, str | int) and not isinstance(value, bool)
