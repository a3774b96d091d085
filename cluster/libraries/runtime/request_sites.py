"""Records from where in the lock's own code each request is sent. That is cheap enough for every run of a test.

A *site* is a checksum of all the lock's lines on the stack, because one helper may send every request. It is 0 if there
are none, as in the I/O thread of a server's client. Requests that a C extension sends leave no record.
"""

from __future__ import annotations

import contextlib
import inspect
import os
import socket
import sys
import time
import traceback
import zlib
from typing import Any, Callable

from . import line_trace

#: Names the file to which a line is added for each request: the monotonic time in ns, and the site.
VARIABLE = "FENCEPOST_REQUEST_SITES"
SUFFIX = ".sites"
#: A lock that spins must not be slowed down for long.
RECORDS_MAX = 2_000


class RequestSites:
    def __init__(self, path: str, library: str) -> None:
        self._library = line_trace.files_of(library)
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        self._write = inspect.unwrap(os.write)  # `file_operations` need not look at it
        self._records = 0

    def start(self) -> None:
        senders: list[tuple[type, str]] = [(socket.socket, name) for name in ("send", "sendall", "sendmsg")]
        if ssl := sys.modules.get("ssl"):
            senders.append((ssl.SSLSocket, "send"))
        for owner, name in senders:
            setattr(owner, name, self._marking(getattr(owner, name)))

    def _marking(self, send: Callable[..., Any]) -> Callable[..., Any]:
        def marked(connection: socket.socket, *arguments: Any, **options: Any) -> Any:
            if connection.family != socket.AF_UNIX:  # the answers to the harness, and the wake-ups of event loops
                self.mark()
            return send(connection, *arguments, **options)

        return marked

    def mark(self) -> None:
        self._records += 1
        if self._records > RECORDS_MAX:
            return
        stack = traceback.walk_stack(inspect.currentframe()) if self._records < RECORDS_MAX else ()
        # A set, so that a retry by recursion is one site.
        own = {f"{one.f_code.co_name}:{line}" for one, line in stack if line_trace.is_own(one.f_code, self._library)}
        with contextlib.suppress(OSError):  # a full disk must not raise inside the lock's code
            self._write(self._file, b"%d %d\n" % (time.monotonic_ns(), zlib.crc32(" ".join(sorted(own)).encode())))
