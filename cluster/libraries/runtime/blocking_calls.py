"""Notices when an asynchronous lock makes a blocking call in the thread of its event loop.

The evidence is the call and its arguments, never the time that it took, so a busy machine changes nothing. Ordinary
file I/O and a thread's mutex do not count: neither waits for another party. Calls inside C extensions are not seen.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import functools
import inspect
import os
import select
import socket
import subprocess
import sys
import threading
import time
import traceback
from typing import Any, Callable, Iterator

from . import line_trace
from .file_operations import fcntl_waits
from .interception import intercept


def _waits(_: object, timeout: float | None = None) -> bool:
    return timeout is None or timeout > 0


def _calls() -> Iterator[tuple[Any, str, Callable[..., bool]]]:
    """Yield the owner and the name of each function that can block, and a test of its arguments for that."""
    import fcntl  # POSIX only; the harness imports this module everywhere

    yield time, "sleep", lambda seconds: seconds > 0
    yield select, "select", lambda read, _write, _errors, timeout=None: _waits(read, timeout)
    for name in ("flock", "lockf"):
        yield fcntl, name, lambda _file, how, *_: not how & (fcntl.LOCK_NB | fcntl.LOCK_UN)
    yield fcntl, "fcntl", fcntl_waits
    for name in ("recv", "recv_into"):
        yield socket.socket, name, _receives
    with contextlib.suppress(ImportError):  # Python can be built without it
        import ssl

        yield ssl.SSLSocket, "read", lambda self, *_, **__: self.getblocking()
    yield subprocess.Popen, "wait", lambda self, timeout=None: self.returncode is None and _waits(self, timeout)
    yield threading.Thread, "join", lambda self, timeout=None: self.is_alive() and _waits(self, timeout)
    yield concurrent.futures.Future, "result", lambda self, timeout=None: not self.done() and _waits(self, timeout)
    yield threading.Condition, "wait", _waits  # events, queues and semaphores


def _receives(connection: socket.socket, *arguments: Any, **_: Any) -> bool:
    flags = arguments[1] if len(arguments) > 1 and isinstance(arguments[0], int) else 0
    return connection.getblocking() and not flags & socket.MSG_DONTWAIT


def watch(report: Callable[[str], None]) -> None:
    """Call `report` with a description of each line that blocks an event loop in this thread, once."""
    thread, seen = threading.get_ident(), set()

    def checked(name: str, blocks: Callable[..., bool], real: Any, /, *arguments: Any, **options: Any) -> Any:
        if threading.get_ident() == thread and asyncio._get_running_loop() is not None:
            with contextlib.suppress(TypeError):  # the call itself will complain
                if blocks(*arguments, **options) and (line := _line()) is not None and line not in seen:
                    seen.add(line)
                    report(f"{name} at {line}")
        return real(*arguments, **options)

    for owner, name, blocks in _calls():
        handler, original = functools.partial(checked, f"{owner.__name__}.{name}", blocks), getattr(owner, name)
        if isinstance(owner, type):
            setattr(owner, name, _method(handler, original))
            continue
        intercept(owner, name, handler)
        # The library is imported before it turns out to be asynchronous, perhaps with `from time import sleep`.
        for module in tuple(sys.modules.values()):
            if type(module) is type(sys) and vars(module).get(name) is original:
                setattr(module, name, getattr(owner, name))


def _method(handler: Callable[..., Any], original: Callable[..., Any]) -> Callable[..., Any]:
    return functools.wraps(original)(lambda *arguments, **options: handler(original, *arguments, **options))


def _line() -> str | None:
    """Return the line of the lock that led to this call; None if it is only setting something up."""
    stack = [(one.f_code, line) for one, line in traceback.walk_stack(inspect.currentframe())]
    for code, _ in stack:
        # An import, the start of a thread, and `call_dispatch.Client._instance`, which creates the adapter.
        creates = code.co_name == "_instance" and os.path.dirname(code.co_filename) == os.path.dirname(__file__)
        if creates or code.co_filename.startswith("<frozen importlib") or code is threading.Thread.start.__code__:
            return None
    for code, line in stack:
        # A package's synchronous function is meant to block. The coroutine that calls it is at fault.
        installed = line_trace.INSTALLED.match(code.co_filename) and not code.co_filename.startswith(line_trace.RUNTIME)
        if code.co_flags & inspect.CO_COROUTINE if installed else line_trace.is_own(code):
            file = line_trace.INSTALLED.sub("", code.co_filename) if installed else os.path.basename(code.co_filename)
            return f"{file}:{line} in {code.co_name}"
    return None
