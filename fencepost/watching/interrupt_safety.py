"""Calls and records a lock's method in a way that is safe against exceptions from signal handlers.

A signal handler can raise at almost any point of Python code, including ours. The program must then see something that
could have happened without `watch`:

1. An acquire that was granted and then interrupted is undone, as if the signal had come just before it.
2. A release that is interrupted before it reaches the lock is still made, as if the signal had come just after it.

CPython runs handlers on entry to a function, after a call and on a backward jump. The statements here that must not be
separated contain none of these.
"""

from __future__ import annotations

import functools
import itertools
import operator
from collections.abc import Callable, Iterator
from typing import Any

from fencepost.watching.calls import Call
from fencepost.watching.object_proxy import unwrapped

Arguments = tuple[Any, ...]


def recorded(
    method: Callable[..., Any],
    begin: Callable[[Arguments, dict[str, Any]], Call],
    finish: Callable[[Call, Any], Any],
    *,
    undo: Callable[[Call, Any], object] | None = None,
    never_skipped: bool = False,
) -> Callable[..., Any]:
    """Return a function that calls `method` and returns `finish(call, result)`.

    If the function is interrupted after `method` returned, `undo` reverses the call (rule 1 above). With
    `never_skipped`, `method` is called even if the interrupt comes first (rule 2).
    """

    def wrapper(*args: Any, **named: Any) -> Any:
        call, called = None, False
        results: list[Any] = []
        try:
            call = begin(args, named)
            calling = map(operator.call, (functools.partial(method, *map(unwrapped, args), **named),))
            called = True
            results += calling  # unlike an assignment, this stores the result before a handler can run
            if not results:
                raise StopIteration  # raised by `method`, and taken for the end of `calling`
            return finish(call, results[0])
        except BaseException as problem:
            if never_skipped and not called:
                method(*map(unwrapped, args), **named)
            if call is not None:
                if results and undo is not None:
                    undo(call, results[0])
                call.end("info", type(problem).__name__)
            raise

    return wrapper


class _GuardedExit(itertools.chain[Any]):
    """An iterator that, when called, advances and calls its next item without entering a Python function first."""

    __call__ = property(next)


def guarded_exit(method: Callable[..., Any], begin: Callable[[], Call], later: Callable[..., Any]) -> Any:
    """Return an `__exit__` that records the release of a lock implemented in C, and that a signal cannot skip.

    A `with` statement always runs a C `__exit__`, but a Python wrapper can be interrupted before it enters its first
    `try`. So the wrapper is a generator that is already suspended inside `try`. It can be prepared in time because
    `with` looks up `__exit__` before it acquires the lock. The generator serves one call; further calls go to `later`.
    """
    # The generator does not see the arguments. Thread locks ignore them; any other lock is called afterwards.
    direct = type(getattr(method, "__self__", None)).__module__ == "_thread"
    guard = _release_on_resume(method, begin, direct)
    next(guard)
    return _GuardedExit(guard, [_do_nothing if direct else method], itertools.repeat(later))


def _release_on_resume(method: Callable[..., Any], begin: Callable[[], Call], direct: bool) -> Iterator[None]:
    call, called = None, False
    try:
        yield
        call = begin()
        if direct:
            called = True
            method(None, None, None)
        call.end("ok" if direct else "info")
    except GeneratorExit:
        return
    except BaseException as problem:
        if not called:
            method(type(problem), problem, problem.__traceback__)
        (call or begin()).end("info", type(problem).__name__)
        raise


def _do_nothing(*_: object) -> None:
    pass
