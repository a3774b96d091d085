"""Reads a file of /proc repeatedly. Opening one costs several times as much as reading it, so it stays open."""

from __future__ import annotations

import os

#: The share of this process's limit on open files above which none is kept. A server may have thousands of threads.
DESCRIPTORS_SHARE_MAX = 0.25
READ_BYTES = 256


class PolledFile:
    """A file with at most one line. It is opened by the first read, and closed when this object is dropped."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._descriptor: int | None = None

    def read(self) -> bytes:
        """Return the current content. Raises OSError."""
        if self._descriptor is not None:
            return _line(self._descriptor)
        descriptor = os.open(self._path, os.O_RDONLY)
        try:
            return _line(descriptor)
        finally:
            if descriptor < DESCRIPTORS_SHARE_MAX * os.sysconf("SC_OPEN_MAX"):  # it is the lowest free number
                self._descriptor = descriptor
            else:
                os.close(descriptor)

    def __del__(self) -> None:
        if self._descriptor is not None:
            os.close(self._descriptor)


def _line(descriptor: int) -> bytes:
    line = b""
    while not line.endswith(b"\n") and (piece := os.pread(descriptor, READ_BYTES, len(line))):
        line += piece
    return line
