"""A node's log file in the run directory, which collects its output across restarts within `log_limits`."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import threading
from collections.abc import Callable
from pathlib import Path
from typing import BinaryIO

from cluster import redaction
from cluster.places.processes import log_limits

#: Enough for a traceback, and still readable in an error message.
TAIL_LINES = 15
TAIL_BYTES = 8_192
#: How far a stack trace may have pushed the line of a panic from the end of a log.
PANIC_BYTES = 131_072
#: The lines that `checker.panics` reads. Hosts that run this module have no checker.
_PANIC = re.compile(r'(?:\b(?:panic|fatal error): |\bpanicked at (?:\S+:\n)?|Exception in thread "main" ).+')
#: The largest capacity of a pipe without privileges, so one read empties it.
PIPE_BYTES_MAX = 1024 * 1024


def append_to(path: Path, data: bytes) -> int:
    """Append to a file with half the system calls of a file object, and return its new size. Raises OSError."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o666)
    try:
        while data:
            data = data[os.write(descriptor, data) :]
        return os.lseek(descriptor, 0, os.SEEK_CUR)
    finally:
        os.close(descriptor)


class _Lines:
    """Passes a stream on in whole lines, as a `StreamRedactor` does, but unmasked."""

    def __init__(self) -> None:
        self._pending = b""

    def feed(self, chunk: bytes) -> bytes:
        data = self._pending + chunk
        end = len(data) if len(self._pending) > PIPE_BYTES_MAX else data.rfind(b"\n") + 1
        self._pending = data[end:]
        return data[:end]

    def unfinished(self) -> bytes:
        return self._pending

    finish = unfinished


class NodeLog:
    """A log is `masked` unless it stays on a remote host, from which the harness masks its copy.

    Offsets count the bytes that were ever stored, so they stay valid when the file is cut.
    """

    def __init__(self, path: Path, *, masked: bool = True, on_write: Callable[[bytes], object] | None = None) -> None:
        self.path = path
        self._masked = masked
        self._on_write = on_write
        self._start = 0
        self._pipes: dict[int, redaction.StreamRedactor | _Lines] = {}
        self._throttle = log_limits.Throttle()
        self._removed = 0
        self._lock = threading.Lock()  # a thread appends a container's output

    def begin(self) -> None:
        """Mark the start of a new process's output."""
        _, self._start = self.read(-1)

    def open(self) -> BinaryIO:
        """Return the output file for a new process. The caller closes it once the process has started.

        It is a pipe that the event loop copies, so that the file never holds a secret or a flood.
        """
        self.path.touch()
        ours, theirs = os.pipe()
        os.set_blocking(ours, False)
        self._pipes[ours] = redaction.StreamRedactor() if self._masked else _Lines()
        asyncio.get_running_loop().add_reader(ours, self._copy, ours)
        return os.fdopen(theirs, "wb")

    def drain(self) -> None:
        """Store the output that is waiting in pipes, and close those whose writers have exited."""
        for _ in ("data", "end of file"):
            for pipe in tuple(self._pipes):
                self._copy(pipe)

    def _copy(self, pipe: int) -> None:
        try:
            chunk = os.read(pipe, PIPE_BYTES_MAX)
        except BlockingIOError:
            return
        if chunk:
            self.append(self._pipes[pipe].feed(chunk))
            return
        asyncio.get_running_loop().remove_reader(pipe)
        os.close(pipe)
        self.finish(self._pipes.pop(pipe).finish())

    def watch(self, pattern: str, select: log_limits.Select) -> None:
        """Store the lines that match a pattern, even in a flood."""
        self._throttle.watch(pattern, select)

    def append(self, masked: bytes) -> None:
        """Store whole lines, unless they exceed the limits."""
        self._write(self._throttle.admit(masked))

    def finish(self, masked: bytes) -> None:
        """Store the unfinished line with which a stream has ended."""
        self._write(self._throttle.notice() + masked)

    def _write(self, output: bytes) -> None:
        if output:
            with self._lock, contextlib.suppress(OSError):  # a full disk loses only log lines
                if append_to(self.path, output) > log_limits.FILE_BYTES_MAX:
                    self._removed += log_limits.cut(self.path)
            if self._on_write is not None:
                self._on_write(output)

    def tail(self) -> str:
        """Return the current process's last lines, formatted for an error message."""
        self.drain()
        try:
            with self._lock, self.path.open("rb") as log:
                size = log.seek(0, os.SEEK_END)
                log.seek(max(0, self._start - self._removed, size - PANIC_BYTES))
                output = log.read() + b"".join(redactor.unfinished() for redactor in self._pipes.values())
        except OSError:
            output = b""
        text = redaction.redact(output.decode(errors="replace"))
        lines = text[-TAIL_BYTES:].splitlines()[-TAIL_LINES:]
        if not lines:
            return "it logged nothing"
        if (panics := _PANIC.findall(text)) and not _PANIC.search("\n".join(lines)):
            lines = [*panics[-1].splitlines(), "...", *lines]
        return "its log ends:\n" + "\n".join(f"  {line}" for line in lines)

    def read(self, offset: int, bytes_max: int | None = None) -> tuple[bytes, int]:
        """Return up to `bytes_max` bytes of the log from `offset`, and the offset at which to continue.

        If `offset` is -1, return no bytes and the offset of the log's end.
        """
        with self._lock:
            end = self._size() + self._removed
            if offset < 0 or end <= offset:
                return b"", end
            with self.path.open("rb") as log:
                # A reader whose offset was removed continues after the file's start, which it must not get twice.
                log.seek(max(offset - self._removed, min(offset, log_limits.EDGE_BYTES)))
                return log.read(bytes_max), log.tell() + self._removed

    def _size(self) -> int:
        try:
            return self.path.stat().st_size
        except FileNotFoundError:
            return 0
