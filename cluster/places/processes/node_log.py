"""A node's log file in the run directory, which collects its output across restarts."""

from __future__ import annotations

import os
from pathlib import Path

from cluster.redaction import redact

#: Enough for a traceback, and still readable in an error message.
TAIL_LINES = 15
TAIL_BYTES = 8_192


class NodeLog:
    def __init__(self, path: Path) -> None:
        self.path = path
        self._start = 0

    def begin(self) -> None:
        """Mark the start of a new process's output."""
        self._start = self._size()

    def tail(self) -> str:
        """Return the current process's last lines, formatted for an error message."""
        try:
            with self.path.open("rb") as log:
                size = log.seek(0, os.SEEK_END)
                log.seek(max(self._start, size - TAIL_BYTES))
                lines = redact(log.read().decode(errors="replace")).splitlines()
        except OSError:
            lines = []
        if not lines:
            return "it logged nothing"
        return "its log ends:\n" + "\n".join(f"  {line}" for line in lines[-TAIL_LINES:])

    def read(self, offset: int, bytes_max: int | None = None) -> tuple[bytes, int]:
        """Return up to `bytes_max` bytes from `offset`, and the next offset. With -1, return only the end offset."""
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
