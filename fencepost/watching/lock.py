"""`fencepost.watch`: a lock that acts as before, and writes down who asked for it, had it and gave it back.

Times are taken so that they never say too much: before a call is made, and after it has answered. A client had the lock
at least from the answer of its acquire until it called release.

A call comes after a wait for the network, when the processor's caches are cold: each function on its way then costs
several times what it does in a loop. So the usual call is written out in one function, and only rare ones call others.
`_calls.c` is that function in C, for where it could be compiled.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable
from json.encoder import encode_basestring_ascii
from threading import get_ident
from typing import Any, TypeVar

from fencepost.watching import recorder as recording
from fencepost.watching.recorder import (
    ACQUIRE,
    FAIL,
    NEWLINE,
    OK,
    RELEASE,
    VARIABLE,
    now_ns,
    numbers,
    pack_call,
    pack_end,
)

if recording.COMPILED:
    from fencepost.watching import _calls

Lock = TypeVar("Lock")
Granted = Callable[[Any], object]

#: What leaves a lock as it is, or prolongs it. Who calls anything else, such as `reset`, may have given it up by that.
HARMLESS = frozenset(
    {"extend", "heartbeat", "reacquire", "refresh", "renew", "touch"}
    | {"acquired", "get_owner", "is_acquired", "is_held", "is_locked", "is_owned", "locked", "owned", "owner"}
)


def watch(lock: Lock, *, key: str, lease_s: float | None = None, granted: Granted = bool) -> Lock:
    """`lock`, recorded: it answers and raises what it did before, and `fencepost check` finds out who had it when.

    Any object will do that has `acquire` and `release`, asynchronous ones too. The environment variable
    FENCEPOST_RECORD names the folder to write to, the same for all processes. Without it nothing is recorded, and
    `lock` itself comes back.

    `key` is what the lock is called: locks of one key must exclude each other. `lease_s` is after how many seconds it
    ends by itself; None if it doesn't, or is renewed, or nobody knows. `granted` tells of an answer of `acquire`
    whether it is a yes.
    """
    if not os.environ.get(VARIABLE):
        return lock
    kind = type(lock)
    if kind not in _kinds:
        _kinds[kind] = _stand_in(kind)
    return _kinds[kind](lock, key, lease_s, granted)  # type: ignore[no-any-return]


class _State:
    __slots__ = ("_watched_state",)


class _Watched:
    """Stands for a lock. It has all names of the lock, so its own are odd ones."""

    __slots__ = ()

    def __init__(self, lock: Any, key: str, lease_s: float | None, granted: Granted) -> None:
        own = object.__setattr__
        own(self, "_watched_lock", lock)
        own(self, "_watched_how", (key, lease_s, granted))
        # All that a call needs, since each attribute of a class with `__getattr__` is slow to get.
        own(self, "_watched_state", (lock, _about(key, lease_s), {}, granted))

    def __getattr__(self, name: str) -> Any:
        lock, about, grants, _ = self._watched_state
        found = getattr(lock, name)
        if grants and name not in HARMLESS and callable(found):
            who, number = get_ident(), next(numbers)
            _write(pack_call(RELEASE, number, now_ns(), who, _given_back(grants, who)) + about)
            _unknown(number, name)
        return found

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._watched_lock, name, value)

    def __delattr__(self, name: str) -> None:
        delattr(self._watched_lock, name)

    def __reduce_ex__(self, _: Any) -> Any:
        return _again, (self._watched_lock, *self._watched_how)


def _again(lock: Any, key: str, lease_s: float | None, granted: Granted) -> Any:
    """A copy, or one that came from another process."""
    return watch(lock, key=key, lease_s=lease_s, granted=granted)


# ---- special methods, which Python looks for in the class

_kinds: dict[type, Callable[..., Any]] = {}

#: Those that every object has, and that of a stand-in are its own.
_OWN = frozenset(
    {"__class__", "__del__", "__init__", "__init_subclass__", "__new__", "__subclasshook__"}
    | {"__delattr__", "__getattr__", "__getattribute__", "__setattr__"}
    | {"__getstate__", "__reduce__", "__reduce_ex__", "__setstate__"}
)

_CONTEXT = {"__enter__": ACQUIRE, "__exit__": RELEASE, "__aenter__": ACQUIRE, "__aexit__": RELEASE}


def _stand_in(kind: type) -> Callable[..., Any]:
    """A class that can what `kind` can, and passes for it."""
    methods: dict[str, Any] = {"__class__": property(lambda _: kind), "__doc__": kind.__doc__}
    methods["__slots__"] = ("__weakref__", "_watched_how", "_watched_lock")
    methods |= {"acquire": _recorded("acquire", ACQUIRE), "release": _recorded("release", RELEASE)}
    for name in dir(kind):
        found = getattr(kind, name, None)
        special = name.startswith("__") and name.endswith("__") and callable(found)
        if special and name not in _OWN and found is not getattr(object, name, None):
            methods[name] = _recorded(name, _CONTEXT[name]) if name in _CONTEXT else _passed_on(name)
    return type(kind.__name__, (_Watched, _calls.State if recording.COMPILED else _State), methods)


def _passed_on(name: str) -> Callable[..., Any]:
    return lambda self, *args, **named: getattr(self._watched_lock, name)(*args, **named)


# ---- calls, and what is written down of them


def _recorded(name: str, f: int) -> Callable[..., Any]:
    """The method `name` of a stand-in, which is an ACQUIRE or a RELEASE."""
    if recording.COMPILED:
        return _calls.recorded(name, globals())

    def method(self: Any, /, *args: Any, **named: Any) -> Any:
        lock, about, grants, granted = self._watched_state
        call = getattr(lock, name)
        who = get_ident() if _running_loop() is None else _task()
        number = next(numbers)
        given_back = 0 if f == ACQUIRE else _given_back(grants, who)
        line = pack_call(f, number, now_ns(), who, given_back) + about
        try:
            recording.recorder.put(line)
        except ValueError:
            _write(line)
        try:
            answer = call(*args, **named) if args or named else call()
        except BaseException as problem:
            _unknown(number, type(problem).__name__)
            raise
        if f == RELEASE:
            if answer is not None:
                return _returned(self, name, answer, who, number)
        elif answer is True and granted is bool:
            grants[who] = number
        elif answer is lock and name == "__enter__":
            grants[who], answer = number, self
        else:
            return _returned(self, name, answer, who, number)
        line = pack_end(OK, number, now_ns(), NEWLINE)
        try:
            recording.recorder.put(line)
        except ValueError:
            _write(line)
        return answer

    method.__name__ = method.__qualname__ = name
    return method


def _returned(watched: Any, name: str, answer: Any, who: int, number: int) -> Any:
    # What can also be entered by itself is more than a call that waits.
    if hasattr(answer, "__await__") and not hasattr(answer, "__aenter__"):
        return _awaited(watched, name, answer, who, number)
    return _answered(watched, name, answer, who, number)


async def _awaited(watched: Any, name: str, waiting: Any, who: int, number: int) -> Any:
    try:
        answer = await waiting
    except BaseException as problem:
        _unknown(number, type(problem).__name__)
        raise
    return _answered(watched, name, answer, who, number)


def _answered(watched: Any, name: str, answer: Any, who: int, number: int) -> Any:
    """Writes down how a call ended, and gives what its caller gets."""
    lock, _, grants, granted = watched._watched_state
    outcome = OK
    if name == "acquire":
        try:
            if granted(answer):
                grants[who] = number
            else:
                outcome = FAIL
        except Exception as problem:
            _unknown(number, type(problem).__name__)
            return answer
    elif _CONTEXT.get(name) == ACQUIRE:  # who gets into a `with` block has the lock, whatever is answered
        grants[who] = number
        answer = watched if answer is lock else answer
    _write(pack_end(outcome, number, now_ns(), NEWLINE))
    return answer


def _unknown(number: int, error: str) -> None:
    why = json.dumps(error).encode()
    _write(b'{"end":%d,"as":"info","at":%d,"error":%s}\n' % (number, now_ns(), why))


def _write(line: bytes) -> None:
    recording.recorder.write(line)


def _given_back(grants: dict[int, int], who: int) -> int:
    """The caller's own grant, or else the last one; 0 where the lock has none."""
    try:
        return grants.pop(who, 0) or grants.popitem()[1]
    except KeyError:
        return 0


def _until_asyncio_is_loaded() -> object:
    """Makes way for asyncio's own function then. Loading it here would slow down programs that have no use for it."""
    global _running_loop
    theirs = getattr(sys.modules.get("asyncio"), "_get_running_loop", None)
    if theirs is None:
        return None
    _running_loop = theirs
    return theirs()


_running_loop: Callable[[], object] = _until_asyncio_is_loaded


def _task() -> int:
    """The task that makes a call, or the thread where its event loop runs none."""
    task = sys.modules["asyncio"].current_task()
    return get_ident() if task is None else id(task)


def _about(key: object, lease_s: Any) -> bytes:
    """The end of each line about a call. Odd values are no error: a lease that is no number is an unknown one."""
    try:
        lease = float(lease_s.total_seconds() if hasattr(lease_s, "total_seconds") else lease_s)
    except Exception:
        lease = -1.0
    known = lease if 0 <= lease < float("inf") else "null"
    try:
        name = key.decode(errors="replace") if isinstance(key, bytes) else str(key)
    except Exception:
        name = type(key).__name__
    return f"[{encode_basestring_ascii(name)},{known}]\n".encode()
