"""Copies and compares lockd state machines (`Core`) for the model checker.

Copies are pickles. A request handler holds closures for its pending reads, which pickle rejects, so they are split into
code and cells and rebuilt around the copied objects.

Two cores are equal if all their attributes are. `freeze` discovers attributes by reflection, including those of
mutants, so none can be forgotten. It skips only `IGNORED_ATTRIBUTES`, which no decision depends on.
"""

from __future__ import annotations

import io
import pickle
import sys
import types
from collections import deque
from collections.abc import Hashable
from enum import Enum
from typing import Any, Generic, NamedTuple, TypeVar

from cluster.node.message_base import Message

Value = TypeVar("Value", bound=Hashable)

#: Statistics that affect no decision, and attributes that are constant within an exploration.
IGNORED_ATTRIBUTES = frozenset({"counters", "draw", "timing"})

_ATOMS = frozenset({int, str, bytes, bool, float, type(None)})

_codes: list[types.CodeType] = []
_known: dict[types.CodeType, int] = {}


def pack(thing: object) -> bytes:
    buffer = io.BytesIO()
    _Pickler(buffer, protocol=pickle.HIGHEST_PROTOCOL).dump(thing)
    return buffer.getvalue()


def unpack(data: bytes) -> Any:
    """Return a new copy of a serialised state machine. Works only in the process that serialised it."""
    return pickle.loads(data)


class _Pickler(pickle.Pickler):
    def reducer_override(self, thing: object) -> Any:
        if not isinstance(thing, types.FunctionType) or thing.__closure__ is None:
            return NotImplemented
        code = thing.__code__
        if code not in _known:
            _known[code] = len(_codes)
            _codes.append(code)
        cells = tuple(cell.cell_contents for cell in thing.__closure__)
        # The cells refer back to the closure's owner, so they can be filled only after it has been rebuilt.
        return _empty_closure, (_known[code], thing.__module__), cells, None, None, _fill


def _empty_closure(code: int, module: str) -> types.FunctionType:
    cells = tuple(types.CellType() for _ in _codes[code].co_freevars)
    return types.FunctionType(_codes[code], vars(sys.modules[module]), closure=cells)


def _fill(function: types.FunctionType, contents: tuple[object, ...]) -> None:
    for cell, content in zip(function.__closure__ or (), contents, strict=True):
        cell.cell_contents = content


def freeze(thing: object) -> Hashable:
    """Return a hashable value that is equal only for structurally equal objects."""
    return _freeze(thing, {})


def _freeze(thing: Any, met: dict[int, int]) -> Hashable:
    kind = type(thing)
    if kind in _ATOMS:
        return thing  # type: ignore[no-any-return]
    if kind is tuple or kind is list or kind is deque:
        return tuple([part if type(part) in _ATOMS else _freeze(part, met) for part in thing])
    if kind is dict:
        # Keep the insertion order, because dicts serve as FIFO queues.
        return tuple([(_freeze(key, met), _freeze(value, met)) for key, value in thing.items()])
    shape = _shapes.get(kind)
    if shape is None:
        shape = _shapes[kind] = _shape(kind)
    if shape.itself:
        return thing  # type: ignore[no-any-return]
    if kind is set or kind is frozenset:
        return frozenset(_freeze(part, met) for part in thing)
    if not shape.immutable:
        if id(thing) in met:
            return ("met", met[id(thing)])
        met[id(thing)] = len(met)
    if kind is types.FunctionType:
        cells = tuple(_freeze(cell.cell_contents, met) for cell in thing.__closure__ or ())
        return (thing.__qualname__, thing.__code__.co_firstlineno, cells)
    if isinstance(thing, tuple):
        return (shape.name, *[_freeze(part, met) for part in thing])
    parts: list[Hashable] = [shape.name]
    for name in shape.slots:
        value = getattr(thing, name)
        parts.append(value if type(value) in _ATOMS else _freeze(value, met))
    if shape.has_dict:
        for name, value in vars(thing).items():
            if name not in IGNORED_ATTRIBUTES:
                parts.append((name, value if type(value) in _ATOMS else _freeze(value, met)))
    return tuple(parts)


class _Shape(NamedTuple):
    """How `freeze` converts instances of one class to hashable values.

    `itself` means that an instance is already a hashable value and is used unchanged. `immutable` means that `freeze`
    need not record whether two references share one instance.
    """

    name: str
    itself: bool
    immutable: bool
    slots: tuple[str, ...]
    has_dict: bool


def _shape(kind: type) -> _Shape:
    parameters = getattr(kind, "__dataclass_params__", None)
    return _Shape(
        name=kind.__qualname__,
        itself=issubclass(kind, Message | Enum | type),
        immutable=parameters is not None and parameters.frozen,
        slots=tuple(
            name for one in kind.__mro__ for name in getattr(one, "__slots__", ()) if name not in IGNORED_ATTRIBUTES
        ),
        has_dict=hasattr(kind, "__dict__") and kind.__dictoffset__ != 0,
    )


_shapes: dict[type, _Shape] = {}


class InternTable(Generic[Value]):
    """Interns values as consecutive numbers."""

    def __init__(self) -> None:
        self._numbers: dict[Value, int] = {}
        self.values: list[Value] = []

    def number(self, value: Value) -> int:
        number = self._numbers.get(value)
        if number is None:
            number = self._numbers[value] = len(self.values)
            self.values.append(value)
        return number
