"""Sequential models for the search: the built-in ones, and the base class for custom ones.

A model is a class with an initial state and a `step` method. States must be hashable. `step` yields the states that a
call can lead to, and none if the call is impossible in that state. For a call of unknown outcome it yields whatever the
call could have done. Define a custom model in your own module, and name it as `mypackage.mymodule:MyModel`:

    class Counter(Model):
        initial = 0

        def step(self, state, call):
            match call.f:
                case "add":
                    yield state + call.value
                case "read" if call.outcome == "info" or call.result == state:
                    yield state
"""

from __future__ import annotations

import importlib
import inspect
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping
from enum import Enum
from typing import Any, ClassVar

from checker.search.calls import Call


class ModelError(ValueError):
    """The model does not exist, or cannot interpret an operation."""


class Model:
    """The sequential specification of an object.

    - `initial`: the initial state.
    - `functions`: the operations that the model supports; None for any.
    - `observes`: for each function, the errors that report the object's state. A call that failed with another error
      had no effect and is ignored.
    - `anonymous`: the model ignores which process calls, so only one of several equal calls needs to be tried.
    - `speechless`: the functions whose results the model ignores.
    - `looks`: the read-only functions.
    """

    initial: Hashable = None
    functions: ClassVar[frozenset[str] | None] = None
    observes: ClassVar[dict[str, tuple[str, ...]]] = {}
    anonymous: ClassVar[bool] = False
    speechless: ClassVar[frozenset[str]] = frozenset()
    looks: ClassVar[frozenset[str]] = frozenset()

    def only_looks(self, call: Call) -> bool:
        """Return whether the call never changes the object's state."""
        return call.f in self.looks

    def step(self, state: Any, call: Call) -> Iterable[Hashable]:
        raise NotImplementedError

    def considered(self, calls: Iterable[Call]) -> list[Call]:
        """Return the calls that can affect the verdict. Raises ModelError for an unsupported operation."""
        found = []
        calls = list(calls)
        for call in calls:
            if self.functions is not None and call.f not in self.functions:
                where = f"line {call.line}: " if call.line else ""
                known = ", ".join(sorted(self.functions))
                other = advice({call.f for call in calls})
                raise ModelError(f"{where}{call.f!r} is not an operation of this model; it supports {known}{other}")
            if call.outcome != "fail" or call.error in self.observes.get(call.f, ()):
                found.append(call)
        return found


def _unknown(call: Call) -> bool:
    return call.outcome == "info"


#: The values that a register may hold initially, unless its first value is given.
BLANK: tuple[Hashable, ...] = (None, 0, "", False)


class Unread(Enum):
    """Placeholder states for a register whose initial value is not known yet.

    UNREAD stands for one of the values in `BLANK`, and ANYTHING for any value.
    """

    UNREAD = "unread"
    ANYTHING = "anything"


class Register(Model):
    """A read-write register: `write v`, `read` -> v.

    `first` is the initial value. If it is not given, the initial value may be None, 0, "" or False (`BLANK`). A read of
    None means that the register is empty or, with `nil_is_unknown`, that the result is unknown.
    """

    initial: Hashable = Unread.UNREAD
    functions = frozenset({"read", "write"})
    looks = frozenset({"read"})
    speechless = frozenset({"write", "cas"})
    anonymous = True

    def __init__(self, first: Any = Unread.UNREAD, nil_is_unknown: bool = False) -> None:
        self.initial = hashable(first)
        self._nil_is_unknown = nil_is_unknown

    def says_nothing(self, call: Call) -> bool:
        """Return whether the read's result is unknown."""
        return _unknown(call) or (self._nil_is_unknown and call.result is None)

    def from_anywhere(self) -> Register:
        """Return the same model with an arbitrary initial value, for a window in the middle of a history."""
        return type(self)(Unread.ANYTHING, self._nil_is_unknown)

    def may_begin_with(self, value: Hashable) -> bool:
        return value in BLANK if self.initial is Unread.UNREAD else value == self.initial

    def step(self, state: Any, call: Call) -> Iterator[Hashable]:
        if call.f == "write":
            yield hashable(call.value)
        elif self.says_nothing(call):
            yield state
        elif self._holds(state, value := hashable(call.result)):
            yield value

    def _holds(self, state: Any, value: Hashable) -> bool:
        if isinstance(state, Unread):
            return state is Unread.ANYTHING or value in BLANK
        return bool(state == value)


class CasRegister(Register):
    """A register with `cas [old, new]`, which succeeds if it finds the old value."""

    functions = frozenset({"read", "write", "cas"})

    def step(self, state: Any, call: Call) -> Iterator[Hashable]:
        if call.f != "cas":
            yield from super().step(state, call)
        elif self._holds(state, hashable(call.value[0])):
            yield hashable(call.value[1])

    def considered(self, calls: Iterable[Call]) -> list[Call]:
        found = super().considered(calls)
        for call in found:
            if call.f == "cas" and not (isinstance(call.value, list | tuple) and len(call.value) == 2):
                where = f"line {call.line}: " if call.line else ""
                raise ModelError(f"{where}cas needs [old, new], found {call.value!r}")
        return found


class Mutex(Model):
    """A mutex that any process may `acquire` and `release`. The state is whether the mutex is held.

    A failed release is ignored: `not-held` may mean that another process holds it, and this model has no owners.
    """

    initial = False
    functions = frozenset({"acquire", "release"})
    observes: ClassVar[dict[str, tuple[str, ...]]] = {"acquire": ("held",)}
    speechless = frozenset({"acquire", "release"})
    anonymous = True

    def only_looks(self, call: Call) -> bool:
        return call.outcome == "fail"

    def step(self, state: bool, call: Call) -> Iterator[Hashable]:
        acquires = call.f == "acquire"
        if call.outcome == "fail":
            if state:
                yield state
        elif state != acquires:
            yield acquires


class OwnerMutex(Model):
    """A mutex that only its holder can release. The state is the holder."""

    functions = frozenset({"acquire", "release"})
    observes: ClassVar[dict[str, tuple[str, ...]]] = {"acquire": ("held",), "release": ("not-held",)}

    def only_looks(self, call: Call) -> bool:
        return call.outcome == "fail"

    def step(self, state: Any, call: Call) -> Iterator[Hashable]:
        holds = state is not None and state == call.owner
        if call.f == "acquire":
            if call.outcome == "fail":
                if state is not None:
                    yield state
            elif state is None:
                yield call.owner
        elif call.outcome == "fail":
            if not holds:
                yield state
        elif holds:
            yield None


class LeasedMutex(OwnerMutex):
    """An owner-aware mutex whose lease may expire unobserved at any time."""

    def only_looks(self, call: Call) -> bool:
        return False

    def step(self, state: Any, call: Call) -> Iterator[Hashable]:
        found = dict.fromkeys(super().step(state, call))
        if state is not None:
            found |= dict.fromkeys(super().step(None, call))
        yield from found


class ReentrantMutex(Model):
    """A mutex that its holder can acquire again, up to `depth_max` times in all. The state is (holder, depth)."""

    initial = (None, 0)
    functions = frozenset({"acquire", "release"})
    depth_max = 2

    def step(self, state: tuple[Any, int], call: Call) -> Iterator[Hashable]:
        holder, depth = state
        if call.f == "acquire":
            if holder is None:
                yield call.owner, 1
            elif holder == call.owner and depth < self.depth_max:
                yield holder, depth + 1
        elif holder == call.owner and holder is not None:
            yield (holder, depth - 1) if depth > 1 else (None, 0)


def _fence(call: Call) -> int | None:
    """Return the acquire's fencing token; None if it is unknown. Hazelcast reports a lost fence as 0."""
    result = call.result
    if isinstance(result, dict):
        result = result.get("fence", result.get("token"))
    return result if isinstance(result, int) and result > 0 else None


class FencedMutex(Model):
    """An owner-aware mutex whose fences increase from holder to holder. The state is (holder, largest fence so far).

    An unknown fence is assumed to lie between its neighbours.
    """

    initial = (None, 0)
    functions = frozenset({"acquire", "release"})

    def step(self, state: tuple[Any, int], call: Call) -> Iterator[Hashable]:
        holder, last = state
        if call.f == "release":
            if holder is not None and holder == call.owner:
                yield None, last
        elif holder is None:
            fence = _fence(call)
            if fence is None:
                yield call.owner, last
            elif fence > last:
                yield call.owner, fence


class ReentrantFencedMutex(Model):
    """A reentrant, fenced mutex. A nested acquire returns the holder's current fence.

    The state is (holder, depth, the holder's fence or None, largest fence so far).
    """

    initial = (None, 0, None, 0)
    functions = frozenset({"acquire", "release"})
    depth_max = 2

    def step(self, state: tuple[Any, int, int | None, int], call: Call) -> Iterator[Hashable]:
        holder, depth, own, last = state
        if call.f == "release":
            if holder is not None and holder == call.owner:
                yield (holder, depth - 1, own, last) if depth > 1 else (None, 0, None, last)
            return
        fence = _fence(call)
        if holder is None:
            if fence is None:
                yield call.owner, 1, None, last
            elif fence > last:
                yield call.owner, 1, fence, fence
        elif holder == call.owner and depth < self.depth_max:
            if fence is None or fence == own:
                yield holder, depth + 1, own, last
            elif own is None and fence > last:
                # The outer acquire's fence was unknown; this reveals it.
                yield holder, depth + 1, fence, fence


class Semaphore(Model):
    """A semaphore: `acquire n`, `release n` (default 1). Only the owner of permits can release them.

    At most `permits` are held in total. The state is a sorted tuple of (owner, permits held).
    """

    initial = ()
    functions = frozenset({"acquire", "release"})
    permits = 2

    def step(self, state: tuple[tuple[Any, int], ...], call: Call) -> Iterator[Hashable]:
        wanted = call.value if isinstance(call.value, int) else 1
        held = dict(state)
        if call.f == "acquire":
            if sum(held.values()) + wanted > self.permits:
                return
            held[call.owner] = held.get(call.owner, 0) + wanted
        else:
            left = held.pop(call.owner, 0) - wanted
            if left < 0:
                return
            if left:
                held[call.owner] = left
        yield tuple(sorted(held.items(), key=lambda item: str(item[0])))


class ReadWriteLock(Model):
    """A read-write lock: `read-lock`, `read-unlock`, `write-lock`, `write-unlock`. The writer cannot also read.

    The state is (writer, readers).
    """

    initial: Hashable = (None, frozenset())
    functions = frozenset({"read-lock", "read-unlock", "write-lock", "write-unlock"})

    def step(self, state: tuple[Any, frozenset[Any]], call: Call) -> Iterator[Hashable]:
        writer, readers = state
        match call.f:
            case "read-lock" if writer is None and call.owner not in readers:
                yield None, readers | {call.owner}
            case "read-unlock" if call.owner in readers:
                yield writer, readers - {call.owner}
            case "write-lock" if writer is None and not readers:
                yield call.owner, readers
            case "write-unlock" if writer is not None and writer == call.owner:
                yield None, readers


class ReentrantReadWriteLock(Model):
    """A reentrant `read-write-lock`, whose writer may also read.

    The state is (writer, its depth, the set of (reader, depth)).
    """

    initial: Hashable = (None, 0, frozenset())
    functions = ReadWriteLock.functions

    def step(self, state: tuple[Any, int, frozenset[tuple[Any, int]]], call: Call) -> Iterator[Hashable]:
        writer, depth, readers = state
        mine = next((count for reader, count in readers if reader == call.owner), 0)
        others = readers - {(call.owner, mine)}
        match call.f:
            case "read-lock" if writer is None or writer == call.owner:
                yield writer, depth, others | {(call.owner, mine + 1)}
            case "read-unlock" if mine:
                yield writer, depth, others | ({(call.owner, mine - 1)} if mine > 1 else frozenset())
            case "write-lock" if (writer is None and not readers) or (writer is not None and writer == call.owner):
                yield call.owner, depth + 1, readers
            case "write-unlock" if writer is not None and writer == call.owner:
                yield (writer if depth > 1 else None), depth - 1, readers


class FifoQueue(Model):
    """A FIFO queue: `enqueue v`, `dequeue` -> v, or None if the queue was empty."""

    initial = ()
    functions = frozenset({"enqueue", "dequeue"})
    speechless = frozenset({"enqueue"})
    anonymous = True

    def step(self, state: tuple[Any, ...], call: Call) -> Iterator[Hashable]:
        if call.f == "enqueue":
            yield (*state, hashable(call.value))
        elif _unknown(call):
            yield state[1:]
        elif call.result is None:
            if not state:
                yield state
        elif state and state[0] == hashable(call.result):
            yield state[1:]


class KeyValue(Model):
    """The string stored under one key, initially empty: `put v`, `append v`, `get` -> the whole string."""

    initial = ""
    functions = frozenset({"get", "put", "append"})
    looks = frozenset({"get"})
    speechless = frozenset({"put", "append"})
    anonymous = True

    def step(self, state: str, call: Call) -> Iterator[Hashable]:
        if call.f == "put":
            yield str(call.value)
        elif call.f == "append":
            yield state + str(call.value)
        elif _unknown(call) or (call.result or "") == state:
            yield state


class Set(Model):
    """A set: `add v`, `remove v`, `read` -> all values."""

    initial: Hashable = frozenset()
    functions = frozenset({"add", "remove", "read"})
    looks = frozenset({"read"})
    speechless = frozenset({"add", "remove"})
    anonymous = True

    def step(self, state: frozenset[Any], call: Call) -> Iterator[Hashable]:
        if call.f == "add":
            yield state | {hashable(call.value)}
        elif call.f == "remove":
            yield state - {hashable(call.value)}
        elif _unknown(call) or frozenset(map(hashable, call.result or ())) == state:
            yield state


#: The built-in models, by their `--model` names.
MODELS: dict[str, Callable[[], Model]] = {
    "register": Register,
    "cas-register": CasRegister,
    "mutex": Mutex,
    "owner-mutex": OwnerMutex,
    "leased-mutex": LeasedMutex,
    "reentrant-mutex": ReentrantMutex,
    "fenced-mutex": FencedMutex,
    "reentrant-fenced-mutex": ReentrantFencedMutex,
    "semaphore": Semaphore,
    "read-write-lock": ReadWriteLock,
    "reentrant-read-write-lock": ReentrantReadWriteLock,
    "fifo-queue": FifoQueue,
    "set": Set,
    "key-value": KeyValue,
}


#: The reentrant counterpart of each non-reentrant lock model.
REENTRANT = {
    "mutex": "reentrant-mutex",
    "owner-mutex": "reentrant-mutex",
    "fenced-mutex": "reentrant-fenced-mutex",
    "read-write-lock": "reentrant-read-write-lock",
}

#: Operations on several objects at once.
TRANSACTIONS = ("txn", "transaction", "transfer")


def advice(functions: Collection[str]) -> str:
    """Return a message suffix that suggests a model or tool for these operations; empty if none fits."""
    if any(f in TRANSACTIONS for f in functions):
        return "; Fencepost does not check multi-object transactions; use Elle"
    models = [name for name, model in MODELS.items() if set(functions) <= (model().functions or set())]
    return f"; --model {models[0]} knows {', '.join(sorted(functions))}" if models else ""


def create(name: str, settings: Mapping[str, Any] | None = None) -> Model:
    """Instantiate a built-in model, or the class `module:Class`, with `settings`. Raises ModelError."""
    module, colon, attribute = name.partition(":")
    if name in MODELS:
        found: Any = MODELS[name]
    elif not colon:
        raise ModelError(f"unknown model {name!r}; expected one of {', '.join(MODELS)}, or your own as module:Class")
    else:
        try:
            found = getattr(importlib.import_module(module), attribute)
        except (ImportError, AttributeError) as problem:
            raise ModelError(f"model {name!r}: {problem}") from None
    if settings:
        try:
            inspect.signature(found).bind(**settings)
        except TypeError:
            raise ModelError(
                f"model {name!r} has no settings for a first value or for nil reads; only registers do"
            ) from None
    model = found(**settings or {}) if callable(found) else found
    if not isinstance(model, Model):
        raise ModelError(f"model {name!r} is not a checker.search.Model")
    return model


def hashable(value: Any) -> Hashable:
    if value is None or type(value) is int:
        return value
    if isinstance(value, list | tuple):
        return tuple(map(hashable, value))
    if isinstance(value, set | frozenset):
        return frozenset(map(hashable, value))
    if isinstance(value, dict):
        return tuple(sorted(((hashable(name), hashable(item)) for name, item in value.items()), key=repr))
    return value  # type: ignore[no-any-return]
