"""The system calls that storage uses, in one class so that tests can substitute a faulty disk."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

with contextlib.suppress(ImportError):  # POSIX only; checks and simulations do not use it
    import fcntl


class Files:
    """The real file system. Every method may raise OSError."""

    def open(self, path: Path, *, truncate: bool = False) -> int:
        """Open or create a file for reading and writing. With `truncate`, truncate it."""
        return os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | (os.O_TRUNC if truncate else 0), 0o644)

    def lock(self, file: int) -> None:
        """Lock the file exclusively until it is closed. Fail immediately if it is already locked."""
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def read(self, file: int) -> bytes:
        return os.pread(file, os.fstat(file).st_size, 0)

    def write(self, file: int, data: bytes, offset: int) -> None:
        """Write all of `data`, continuing after short writes."""
        while data:
            written = os.pwrite(file, data, offset)
            data, offset = data[written:], offset + written

    def sync(self, file: int) -> None:
        """Flush the file's data, and the metadata needed to read it, to disk."""
        os.fdatasync(file)

    def rename(self, source: Path, target: Path) -> None:
        os.rename(source, target)

    def sync_folder(self, folder: Path) -> None:
        """Flush the directory entries to disk."""
        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)

    def close(self, file: int) -> None:
        os.close(file)
