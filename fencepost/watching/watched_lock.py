"""`fencepost.watch`: a proxy for a lock that behaves like the lock and records its use.

The proxy keeps no state about who holds the lock. `checker.recordings.release_pairing` works that out from the recorded
calls.
"""

from __future__ import annotations

import functools
import inspect
import io
import os
from collections.abc import Awaitable, Callable
from json.encoder import encode_basestring_ascii as quoted
from types import BuiltinMethodType
from typing import Any, TypeVar

from fencepost.watching import recorder as recording
from fencepost.watching.calls import ACQUIRE, OTHER, RELEASE, RENEW, RESUME, SUSPEND, WAIT, Call, attempt
from fencepost.watching.interrupt_safety import Arguments, guarded_exit, recorded
from fencepost.watching.object_proxy import proxy, unwrapped

Lock = TypeVar("Lock")
Granted = Callable[[Any], object]

_ENTERS, _EXITS = ("__enter__", "__aenter__"), ("__exit__", "__aexit__")

_KINDS = {
    **dict.fromkeys(("acquire", *_ENTERS), ACQUIRE),
    **dict.fromkeys(("release", *_EXITS), RELEASE),
    **dict.fromkeys(("extend", "heartbeat", "reacquire", "refresh", "renew", "touch"), RENEW),
    # `threading.Condition` calls these two on its lock.
    "_release_save": SUSPEND,
    "_acquire_restore": RESUME,
    "__call__": OTHER,
}

#: Methods that neither acquire nor release, by name and by prefix.
_QUERIES = frozenset({"acquired", "contenders", "exists", "locked", "owned", "owner", "statistics", "ttl"})
_QUERY_PREFIXES = ("is_", "has_", "get_owner", "notify")


def watch(lock: Lock, *, key: str, lease_s: float | None = None, granted: Granted = bool) -> Lock:
    """Return a proxy for `lock` that records its use for `fencepost check`.

    `lock` is any object with `acquire` and `release`, synchronous or asynchronous. The environment variable
    FENCEPOST_RECORD names the directory that all processes write to. If it is unset, `lock` itself is returned.

    Locks with the same `key` must exclude each other. `lease_s` is the time in seconds after which the lock expires,
    or None if it does not or the time is unknown. `granted` tells from the result of `acquire` whether it succeeded.
    """
    if not (directory := os.environ.get(recording.VARIABLE)):
        return lock
    recording.recorder.directory = directory
    lock = unwrapped(lock)
    again = functools.partial(watch, key=key, lease_s=lease_s, granted=granted)
    watched: Lock = proxy(lock, _Watcher(lock, key, lease_s, granted, again).attribute, (again, (lock,)))
    return watched


def _again(lock: Any, key: str, lease_s: float | None, granted: Granted) -> Any:
    """Unpickle a watched lock. Pickles from earlier releases of Fencepost refer to this function."""
    return watch(lock, key=key, lease_s=lease_s, granted=granted)


class _Watcher:
    """Wraps the methods of one lock. It never keeps the proxy: a reference cycle would delay the lock's `__del__`."""

    def __init__(self, lock: Any, key: object, lease_s: Any, granted: Granted, again: Callable[[Any], Any]) -> None:
        self._lock, self._granted, self._again = lock, granted, again
        name = attempt(lambda: os.fsdecode(key) if isinstance(key, bytes) else str(key), type(key).__name__)
        self._without_lease = self._subject = f'"object":{id(lock)},"key":{quoted(name)}'
        if lease_s is not None:
            seconds = attempt(lambda: float(getattr(lease_s, "total_seconds", lambda: lease_s)()), -1.0)
            self._subject += f',"lease_s":{seconds}' if 0 <= seconds < float("inf") else ""

    def attribute(self, watched: Any, name: str, value: Any) -> Any:
        """Return `value`, the lock's attribute `name`. If it is a method whose calls are recorded, wrap it first."""
        if name in ("__copy__", "__deepcopy__"):
            return lambda *memo: self._again(value(*memo))
        kind = _KINDS.get(name) or self._other_kind(name, value)
        if kind is None or not callable(value):
            return value
        if name == "__call__":
            return functools.partial(self._called, watched, value)
        wrapper = self._wrapper(watched, kind, name, value)
        if name in ("__enter__", "__exit__"):
            return wrapper
        # A proxy keeps the method's signature, equality and `inspect.iscoroutinefunction`.
        return proxy(value, lambda _, part, found: wrapper if part == "__call__" else found, (getattr, (watched, name)))

    def _other_kind(self, name: str, value: Any) -> str | None:
        if name.startswith("_") or getattr(value, "__self__", None) is not self._lock:
            return None
        # `with lock.locked():` is no query.
        if (name in _QUERIES or name.startswith(_QUERY_PREFIXES)) and not _is_generator_function(
            getattr(value, "__wrapped__", None)
        ):
            return None
        return WAIT if name in ("wait", "wait_for") and hasattr(self._lock, "notify") else OTHER

    def _wrapper(self, watched: Any, kind: str, name: str, method: Any, acquire: Call | None = None) -> Any:
        """Return a function that calls `method` and records the call.

        If `acquire` is given, the call is recorded as the continuation of that earlier call.
        """
        succeeded = self._granted if name == "acquire" else _always if name in _EXITS else _not_false
        finish = functools.partial(self._finish, watched, name)

        def new(args: Arguments = (), named: dict[str, Any] | None = None) -> Call:
            if acquire is not None:
                return acquire.continued(succeeded)
            # filelock's `release(force=True)` releases every level.
            forced = name == "release" and (args[0] if args else named and named.get("force")) is True
            return Call(kind, "release(force)" if forced else name, self._subject, succeeded)

        def undo(call: Call, result: Any) -> None:
            if name == "__enter__":
                getattr(method, "__self__", self._lock).__exit__(None, None, None)
            elif not inspect.isawaitable(result) and not _is_future(result) and call.outcome(result) == "ok":
                attempt(self._lock.release, None)

        if inspect.iscoroutinefunction(method):
            # The coroutine may run in another task, as in `asyncio.wait_for`; the caller is the one that creates it.
            return lambda *args, **named: _awaited(
                new(args, named).begin, lambda: method(*map(unwrapped, args), **named), finish
            )
        wrapper = recorded(
            method,
            lambda args, named: new(args, named).begin(),
            finish,
            undo=undo if kind == ACQUIRE else None,
            never_skipped=kind in (RELEASE, RESUME),
        )
        if name == "__exit__" and isinstance(method, BuiltinMethodType):
            return guarded_exit(method, lambda: new().begin(), wrapper)
        return wrapper

    def _finish(self, watched: Any, name: str, call: Call, result: Any) -> Any:
        """Record a call's result, now or when it is ready, and return what the program gets."""
        finish = functools.partial(self._finish, watched, name)
        if inspect.iscoroutine(result):
            return _awaited(lambda: call, lambda: result, finish)
        if _is_future(result):
            call.end_when_done(result)
            return result
        if hasattr(type(result), "__await__") and result is not self._lock:
            return self._handle(watched, call, result, finish) if name in _KINDS else result
        call.end(call.outcome(result))
        if result is self._lock:
            return watched
        return self._handle(watched, call, result, finish) if name == "acquire" and _is_handle(result) else result

    def _handle(self, watched: Any, call: Call, handle: Any, finish: Callable[[Call, Any], Any]) -> Any:
        """Return a recording proxy for `handle`, the object that `acquire` returned.

        In `with lock.acquire():`, the lock counts as held from the entry of the block to its exit.
        """

        def attribute(_: Any, name: str, value: Any) -> Any:
            if name == "__await__":
                return lambda: _awaited(lambda: call, lambda: handle, finish_awaited).__await__()
            if name in _ENTERS:
                return self._wrapper(watched, ACQUIRE, name, value, call)
            if name == "__call__":
                call.end("info")  # as a decorator, it acquires each time the function runs
                return functools.partial(self._called, watched, value)
            kind = RELEASE if name in ("close", "unlock") else _KINDS.get(name)
            return self._wrapper(watched, kind, name, value) if kind in (RELEASE, RENEW) and callable(value) else value

        def finish_awaited(call: Call, result: Any) -> Any:
            call.end(call.outcome(result))  # now, since the result may be the awaitable handle again
            return finish(call, result)

        return proxy(handle, attribute)

    def _called(self, watched: Any, method: Any, /, *args: Any, **named: Any) -> Any:
        """Forward a call of the lock object itself: as a decorator (`@lock`), or as in `with lock(timeout=3):`."""
        if len(args) == 1 and not named and _is_function(args[0]):
            return method(self._holding(args[0]))
        result = method(*args, **named)
        if result is self._lock:
            return watched
        Call(OTHER, "__call__", self._subject, _always).begin().end("ok")
        return result

    def _holding(self, function: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap a function decorated with `@lock`, to record that the lock is held while the function runs.

        No lease is recorded, because its start cannot be observed.
        """

        def note(kind: str, name: str) -> None:
            Call(kind, name, self._without_lease, _always).begin().end("ok" if kind == ACQUIRE else "info")

        def synchronous(*args: Any, **named: Any) -> Any:
            note(ACQUIRE, "__enter__")
            try:
                return function(*args, **named)
            finally:
                note(RELEASE, "__exit__")

        async def asynchronous(*args: Any, **named: Any) -> Any:
            note(ACQUIRE, "__aenter__")
            try:
                return await function(*args, **named)
            finally:
                note(RELEASE, "__aexit__")

        return functools.wraps(function)(asynchronous if inspect.iscoroutinefunction(function) else synchronous)


async def _awaited(
    begin: Callable[[], Call], start: Callable[[], Awaitable[Any]], finish: Callable[[Call, Any], Any]
) -> Any:
    call = begin()
    try:
        result = await start()
    except BaseException as problem:
        call.end("info", type(problem).__name__)
        raise
    return finish(call, result)


def _always(_: object) -> bool:
    return True


def _not_false(result: object) -> bool:
    return result is not False


def _is_future(result: object) -> bool:
    return hasattr(type(result), "add_done_callback") and hasattr(result, "_exception")


def _is_handle(result: object) -> bool:
    """Return whether `result`, returned by `acquire`, can release the lock and should be proxied.

    Files are not proxied, since C code may need the real object.
    """
    kind = type(result)
    return (
        kind is not bool
        and any(hasattr(kind, name) for name in (*_EXITS, "release"))
        and not isinstance(result, io.IOBase)
    )


def _is_function(value: object) -> bool:
    """Return whether `value` is a function that the lock can decorate. Generator functions are excluded."""
    return (inspect.isroutine(value) or isinstance(value, functools.partial)) and not _is_generator_function(value)


def _is_generator_function(function: object) -> bool:
    return inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)
