"""The forms that a Python adapter can take, behind one interface.

Every method is a coroutine, but none suspends unless the adapter is asynchronous. Synchronous adapters therefore run
without an event loop, which some libraries require.
"""

from __future__ import annotations

import contextlib
import inspect
from dataclasses import dataclass
from functools import partial
from types import SimpleNamespace
from typing import Any, Callable


class UnsupportedError(Exception):
    """The adapter offers no way to make this call."""


class NeedsEventLoopError(Exception):
    """A synchronous factory returned an asynchronous lock. Nothing has been acquired yet."""


class UnknownOutcomeError(Exception):
    """The call ended without an error, but its effect on the lock is unknown."""


class CriticalSectionError(Exception):
    """The exception that a `raise` step throws inside the `with` block, or that a leader's callback throws."""


@dataclass
class Request:
    """The arguments of an acquire. Calling `lost()` tells the harness that the acquired lock has been lost."""

    key: str
    lease_s: float
    wait_s: float
    #: How long the call may take beyond its wait.
    timeout_s: float
    shared: bool
    reuse: bool
    in_event_loop: bool
    lost: Callable[[], None]
    #: Whether an election's `started` callback raises.
    raises: bool = False
    #: Whether a later call needs this call's lock object, even if it holds no lock.
    keeps: bool = False


@dataclass
class Grant:
    """A lock that this client has acquired.

    `lock` is passed to the adapter's methods. `leave` is the pending `__exit__` of a context manager.
    """

    form: AcquireReleaseForm
    lock: Any
    leave: Callable[..., Any] | None = None
    #: Whether the adapter has built an object for it that no later acquire can use.
    single_use: bool = False
    #: The lease of its acquire.
    lease_s: float = 0


async def maybe_await(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


class AcquireReleaseForm:
    """An adapter with `acquire` and `release`."""

    def __init__(self, adapter: Any) -> None:
        self.adapter = adapter

    def method(self, name: str) -> Any:
        if not callable(found := getattr(self.adapter, name, None)):
            raise UnsupportedError
        return found

    def forget(self) -> None:
        """Discard the lock objects that are kept for reuse."""

    def exceptions(self, attribute: str) -> tuple[type[BaseException], ...]:
        """Return the exception classes that the adapter lists in `attribute`.

        The attribute is "certain" (the call had no effect), "refused" (another client holds the lock) or "expected" (it
        may be raised without a fault).
        """
        listed: Any = getattr(self.adapter, attribute, ())
        return tuple(listed) if isinstance(listed, (tuple, list, set)) else (listed,)

    async def acquire(self, request: Request) -> Grant | None:
        acquire = self.method("acquire_shared" if request.shared else "acquire")
        lock = await maybe_await(acquire(request.key, request.lease_s, request.wait_s))
        return None if lock is None or lock is False else Grant(self, lock, single_use=not _is_data(lock))

    async def release(self, grant: Grant, raises: bool) -> bool | None:
        """Release the lock, and return whether it was still held; None if the library does not say.

        With `raises`, the critical section first ends with an exception, and the release is its `finally` block.
        """
        if raises:
            await self._fail(grant)
        return _was_held(await maybe_await(self.adapter.release(grant.lock)))

    async def _fail(self, grant: Grant) -> Exception:
        """Run a critical section that fails, the adapter's `failing_body` if it has one. Return its exception."""
        try:
            if hasattr(self.adapter, "failing_body"):
                await maybe_await(self.adapter.failing_body(grant.lock))
            raise CriticalSectionError("raised by a step inside the critical section")
        except Exception as error:
            return error

    async def held(self, grant: Grant) -> bool:
        return bool(await maybe_await(self.method("held")(grant.lock)))


class LockObjectForm(AcquireReleaseForm):
    """An adapter whose `lock` returns a context manager, or an object with `acquire()` and `release()`."""

    def __init__(self, adapter: Any, *, prefers_with: bool = True) -> None:
        super().__init__(adapter)
        self._prefers_with = prefers_with
        self._previous: dict[tuple[str, bool], Any] = {}

    async def acquire(self, request: Request) -> Grant | None:
        lock = await self._lock_object(request)
        async_acquire = inspect.iscoroutinefunction(getattr(lock, "acquire", None))
        only_async = async_acquire or (hasattr(lock, "__aenter__") and not hasattr(lock, "__enter__"))
        if only_async and not request.in_event_loop:
            raise NeedsEventLoopError
        self._previous.pop((request.key, request.shared), None)
        if request.keeps and not _is_generator(lock):
            self._previous[request.key, request.shared] = lock
        if self._prefers_with or not hasattr(lock, "acquire"):
            if request.in_event_loop and hasattr(lock, "__aenter__"):
                return await self._entered(lock, await lock.__aenter__(), lock.__aexit__)
            if hasattr(lock, "__enter__"):
                return await self._entered(lock, lock.__enter__(), lock.__exit__)
        if not hasattr(lock, "acquire"):
            hint = "; decorate the generator with contextlib.contextmanager" if inspect.isgenerator(lock) else ""
            raise TypeError(f"the adapter must return a context manager or a lock, not {type(lock).__name__}{hint}")
        return None if await maybe_await(lock.acquire()) is False else Grant(self, lock)

    def forget(self) -> None:
        self._previous.clear()

    async def _lock_object(self, request: Request) -> Any:
        if request.reuse and (request.key, request.shared) in self._previous:
            return self._previous[request.key, request.shared]
        lock = self.method("lock_shared" if request.shared else "lock")(request.key, request.lease_s, request.wait_s)
        return await lock if inspect.iscoroutine(lock) else lock

    async def _entered(self, manager: Any, value: Any, leave: Callable[..., Any]) -> Grant | None:
        if value is False:  # as in `with lock as acquired: if acquired: ...`
            await maybe_await(leave(None, None, None))
            return None
        return Grant(self, manager if value is None or value is True else value, leave, _is_generator(manager))

    async def release(self, grant: Grant, raises: bool) -> bool | None:
        error = await self._fail(grant) if raises and grant.leave is not _already_left else None
        if grant.leave is None:
            return _was_held(await maybe_await(grant.lock.release()))
        leave, grant.leave = grant.leave, _already_left
        if error is None:
            await maybe_await(leave(None, None, None))
            return None
        try:
            raise error
        except Exception:
            try:
                await maybe_await(leave(type(error), error, error.__traceback__))
            except Exception as raised:
                if raised is not error:
                    raise
        return None


def _is_data(lock: object) -> bool:
    """Return whether an acquire has returned only names and numbers, and no object with a state of its own."""
    if isinstance(lock, (tuple, list, dict)):
        return all(map(_is_data, lock.values() if isinstance(lock, dict) else lock))
    return isinstance(lock, (str, bytes, int, float, type(None)))


def _is_generator(manager: object) -> bool:
    """Return whether a context manager is made from a generator, and so can be entered only once."""
    return isinstance(manager, contextlib._GeneratorContextManagerBase)


def _was_held(answer: object) -> bool | None:
    return answer if isinstance(answer, bool) else None


def _already_left(*_: object) -> None:
    """Reject a second release without calling the library, because a program cannot exit a `with` block twice."""
    raise UnsupportedError


def from_function(function: Callable[..., Any], server: Any) -> LockObjectForm:
    """Wrap `function(server, key, lease_s)`, which may take a fourth parameter named `wait_s`."""
    module = inspect.unwrap(function).__globals__
    names = "certain", "refused", "expected", "failing_body"
    adapter = SimpleNamespace(**{name: module[name] for name in names if name in module})
    takes_wait = list(inspect.signature(function).parameters)[3:4] == ["wait_s"]
    adapter.lock = partial(function, server) if takes_wait else lambda key, lease_s, _: function(server, key, lease_s)
    return LockObjectForm(adapter, prefers_with=takes_wait)
