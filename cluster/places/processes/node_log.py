"""A node's log file in the run directory, which collects its output across restarts."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
from pathlib import Path
from typing import BinaryIO

from cluster import redaction

#: Enough for a traceback, and still readable in an error message.
TAIL_LINES = 15
TAIL_BYTES = 8_192
#: How far a stack trace may have pushed the line of a panic from the end of a log.
PANIC_BYTES = 131_072
#: The lines that `checker.panics` reads. Hosts that run this module have no checker.
_PANIC = re.compile(r'(?:\b(?:panic|fatal error): |\bpanicked at (?:\S+:\n)?|Exception in thread "main" ).+')
#: The largest capacity of a pipe without privileges, so one read empties it.
PIPE_BYTES_MAX = 1024 * 1024


class NodeLog:
    """A log is `masked` unless it stays on a remote host, from which the harness masks its copy."""

    def __init__(self, path: Path, *, masked: bool = True) -> None:
        self.path = path
        self._masked = masked
        self._start = 0
        self._pipes: dict[int, redaction.StreamRedactor] = {}

    def begin(self) -> None:
        """Mark the start of a new process's output."""
        self._start = self._size()

    def open(self) -> BinaryIO:
        """Return the output file for a new process. The caller closes it once the process has started.

        For a masked log this is a pipe that the event loop masks and copies, so that the file never holds a secret.
        """
        log = self.path.open("ab")
        if not self._masked:
            return log
        log.close()
        ours, theirs = os.pipe()
        os.set_blocking(ours, False)
        self._pipes[ours] = redaction.StreamRedactor()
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
        self.append(self._pipes.pop(pipe).finish())

    def append(self, masked: bytes) -> None:
        if masked:
            with contextlib.suppress(OSError), self.path.open("ab") as log:  # a full disk loses only log lines
                log.write(masked)

    def tail(self) -> str:
        """Return the current process's last lines, formatted for an error message."""
        self.drain()
        try:
            with self.path.open("rb") as log:
                size = log.seek(0, os.SEEK_END)
                log.seek(max(self._start, size - PANIC_BYTES))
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
        end = self._size()
        if offset < 0 or end <= offset:
            return b"", end
        with self.path.open("rb") as log:
            log.seek(offset)
            piece = log.read(end - offset if bytes_max is None else min(end - offset, bytes_max))
            return piece, offset + len(piece)

    def _size(self) -> int:
        try:
            return self.path.stat().st_size
        except FileNotFoundError:
            return 0
