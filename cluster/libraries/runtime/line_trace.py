"""Records which lines of the lock's own code run, and when, so that a request can be traced to the line that sent it.

The lock's own code is the user's files, and the parts of installed packages that are named after locking. A client
waits on such a line while its request is under way, whether the request is sent by Python, by a C extension, by an
event loop or by the library's I/O thread. Some requests are not awaited, so writes to sockets are marked as well, and
so are file operations, which are the requests of a file lock. The proxy cannot read TLS, so a write to such a
connection is marked with its command.

Tracing slows a client down, so only the run that confirms a violation uses it.
"""

from __future__ import annotations

import contextlib
import dis
import functools
import inspect
import json
import os
import re
import socket
import sys
import sysconfig
import threading
import time
from types import CodeType, FrameType
from typing import Any, Callable

#: Names the file to which each entry is appended, as `[monotonic ns, kind, [[file, line, function], ...], command]`.
VARIABLE = "FENCEPOST_LINE_TRACE"
SUFFIX = ".lines"
LINE, SEND, FILE = "line", "send", "file"
ENTRIES_MAX, FRAMES_MAX = 50_000, 4
INSTALLED = re.compile(r".*/(?:site|dist)-packages/")

_LOCKING = re.compile(r"(?<![bc])lock|mutex|semaphore|(?<!re)lease|(?<!s)elect", re.IGNORECASE)
_FOREIGN = ("<", sysconfig.get_path("stdlib") + os.sep, os.path.dirname(os.path.dirname(__file__)) + os.sep)
_SUSPENDS = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR
_FILE_OPERATIONS = re.compile(r"open|fcntl\.|os\.(remove|rename|mkdir|rmdir|link|symlink|utime|lockf)")
#: An HTTP method or a Redis command. Anything after it may be a secret.
_COMMAND = re.compile(rb"([A-Z]{3,7}) /|\*\d+\r\n\$\d+\r\n([A-Za-z]{3,16})\r\n")


@functools.lru_cache(maxsize=None)
def _is_own(file: str, name: str) -> bool:
    if installed := INSTALLED.match(file):
        return _LOCKING.search(f"{file[installed.end() :]} {name}") is not None
    return not file.startswith(_FOREIGN)


def _own(code: CodeType) -> bool:
    return _is_own(code.co_filename, getattr(code, "co_qualname", code.co_name))


def _has_ended(frame: FrameType) -> bool:
    """Return whether a frame that reports a `return` is over, rather than suspended at an `await` or a `yield`."""
    code = frame.f_code
    return not code.co_flags & _SUSPENDS or dis.opname[code.co_code[frame.f_lasti]].startswith("RETURN")


class LineTrace:
    def __init__(self, path: str) -> None:
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        self._entries = 0

    def start(self) -> None:
        """Trace this thread, and the threads that start later."""
        for name in ("send", "sendall", "sendmsg"):
            setattr(socket.socket, name, self._marking(getattr(socket.socket, name)))
        with contextlib.suppress(ImportError):  # Python can be built without it
            import ssl

            for owner, name in ((ssl.SSLSocket, "send"), (ssl.SSLObject, "write")):
                setattr(owner, name, self._naming(getattr(owner, name)))
        sys.addaudithook(self._audit)
        threading.settrace(self._call)
        sys.settrace(self._call)

    def _marking(self, send: Callable[..., Any]) -> Callable[..., Any]:
        def marked(*arguments: Any) -> Any:
            self._note(inspect.currentframe(), SEND)
            return send(*arguments)

        return marked

    def _naming(self, send: Callable[..., Any]) -> Callable[..., Any]:
        def named(connection: Any, data: Any, *rest: Any, **options: Any) -> Any:
            # A body is often written separately, and belongs to the command before it.
            if found := _COMMAND.match(bytes(data[:64])):
                connection.fencepost_command = (found[1] or found[2]).decode().upper()
            self._note(inspect.currentframe(), SEND, getattr(connection, "fencepost_command", ""))
            return send(connection, data, *rest, **options)

        return named

    def _audit(self, event: str, _: object) -> None:
        if _FILE_OPERATIONS.match(event):
            self._note(inspect.currentframe(), FILE)

    def _call(self, frame: FrameType, *_: object) -> Any:
        return self._step if self._entries < ENTRIES_MAX and _own(frame.f_code) else None

    def _step(self, frame: FrameType, event: str, _: object) -> Any:
        if event == "line":
            self._note(frame)
        elif event == "return" and _has_ended(frame):
            self._note(frame.f_back)
        return self._step

    def _note(self, frame: FrameType | None, kind: str = LINE, command: str = "") -> None:
        frames: list[tuple[str, int, str]] = []
        while frame is not None and len(frames) < FRAMES_MAX:
            if _own(frame.f_code):
                frames.append((frame.f_code.co_filename, frame.f_lineno, frame.f_code.co_name))
            frame = frame.f_back
        if frames and self._entries < ENTRIES_MAX:
            self._entries += 1
            # An entry without frames says that later lines are unknown.
            entry = [time.monotonic_ns(), kind, frames if self._entries < ENTRIES_MAX else [], command]
            try:
                os.write(self._file, json.dumps(entry).encode() + b"\n")
            except OSError:  # a full disk must not raise inside the lock's code
                self._entries = ENTRIES_MAX
