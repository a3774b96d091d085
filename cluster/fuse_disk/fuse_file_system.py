"""A pass-through file system whose changes go through a journal, and whose calls meet the disk's faults.

libfuse does not remove or replace a file that is open. It renames the file to `.fuse_hidden...` first, and removes that
name at the last close. Such names are kept outside the tree, so a node never sees them, and a rename that follows is
made atomic with the one that libfuse has added.
"""

from __future__ import annotations

import contextlib
import errno
import os
import re
import stat
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from cluster.faulty import power
from cluster.faulty.power import CREATE, RENAME, SYNC, TRUNCATE, UNLINK, WRITE
from cluster.fuse_disk.disk_faults import DiskFaults, error
from cluster.fuse_disk.journal import Journal
from cluster.fuse_disk.owners import Owners

#: UTIME_NOW and UTIME_OMIT from utimensat(2).
_NOW, _OMIT = (1 << 30) - 1, (1 << 30) - 2
#: FALLOC_FL_KEEP_SIZE from fallocate(2).
_KEEP_SIZE = 1

_HIDDEN = re.compile(r"/(\.fuse_hidden[0-9a-f]{16})$")
#: The kernel passes explicit offsets, and follows each write to a synchronous file with a sync.
_IGNORED_FLAGS = os.O_APPEND | os.O_CREAT | os.O_EXCL | os.O_TRUNC | os.O_SYNC | getattr(os, "O_DIRECT", 0)


class FaultyFolder:
    """The FUSE operations. Paths start with a slash, file handles are this process's descriptors, and failures raise
    OSError. The path of an open file is None once its directory is gone.

    `removed` is a directory for files without a name. `caller` returns the user and group of the current request.
    """

    use_ns = True

    def __init__(
        self,
        folder: Path,
        removed: Path,
        journal: Journal,
        faults: DiskFaults,
        owners: Owners,
        caller: Callable[[], tuple[int, int]],
    ) -> None:
        self._folder, self._removed = str(folder), str(removed)
        self._journal, self._faults, self._owners, self._caller = journal, faults, owners, caller
        self._lock = faults.lock
        #: For each path that libfuse has hidden: the thread that did so, and the position in the journal.
        self._hidden: dict[str, tuple[int, int]] = {}

    # ---- files

    def create(self, path: str, mode: int) -> int:
        flags = os.O_CREAT | os.O_EXCL | os.O_RDWR | os.O_CLOEXEC
        with self._creating(path, mode) as real:
            return os.open(real, flags, self._owners.backing_mode(mode))

    def open(self, path: str, flags: int) -> int:
        truncates = bool(flags & os.O_TRUNC)
        if truncates or flags & os.O_ACCMODE == os.O_WRONLY:  # the undo log reads what a write replaces
            flags = flags & ~os.O_ACCMODE | os.O_RDWR
        file = os.open(self._real(path), flags & ~_IGNORED_FLAGS | os.O_CLOEXEC | os.O_NOFOLLOW)
        try:
            if truncates:
                self.truncate(path, 0, file)
        except OSError:
            os.close(file)
            raise
        return file

    def read(self, path: str | None, size: int, offset: int, file: int) -> bytes:
        return os.pread(file, size, offset)

    def write(self, path: str | None, data: bytes, offset: int, file: int) -> int:
        return self._faults.write(_label(WRITE, path), lambda: self._journal.write(file, data, offset))

    def truncate(self, path: str | None, length: int, file: int | None = None) -> int:
        if file is None:
            assert path is not None
            with open(self._real(path), "r+b", buffering=0) as opened:
                return self.truncate(path, length, opened.fileno())
        self._faults.await_order()
        with self._lock:
            if length != os.fstat(file).st_size:
                self._faults.before(_label(TRUNCATE, path))
                self._journal.truncate(file, length)
        return 0

    def fallocate(self, path: str | None, mode: int, offset: int, size: int, file: int) -> int:
        if mode not in (0, _KEEP_SIZE):
            raise error(errno.EOPNOTSUPP)
        self._faults.check_space()
        return self.truncate(path, offset + size, file) if not mode and offset + size > os.fstat(file).st_size else 0

    def fsync(self, path: str | None, datasync: int, file: int) -> int:
        self._faults.sync(_label(SYNC, path), os.fstat(file).st_ino)
        return 0

    def release(self, path: str | None, file: int) -> int:
        os.close(file)
        return 0

    # ---- directories

    def readdir(self, path: str, file: int) -> Iterator[tuple[str, dict[str, int], int]]:
        real = self._real(path)
        for name in (".", "..", *os.listdir(real)):
            with contextlib.suppress(FileNotFoundError):
                status = os.lstat(f"{real}/{name}")
                yield name, {"st_mode": status.st_mode, "st_ino": status.st_ino}, 0

    def fsyncdir(self, path: str | None, datasync: int, file: int) -> int:
        if path is not None:
            self._faults.sync(_label(SYNC, path.rstrip("/") + "/"), os.lstat(self._real(path)).st_ino)
        return 0

    def mkdir(self, path: str, mode: int) -> int:
        with self._creating(path, mode) as real:
            os.mkdir(real, self._owners.backing_mode(mode))
        return 0

    def mknod(self, path: str, mode: int, device: int) -> int:
        if stat.S_ISCHR(mode) or stat.S_ISBLK(mode):
            raise error(errno.EPERM)
        with self._creating(path, mode) as real:
            os.mknod(real, stat.S_IFMT(mode) | self._owners.backing_mode(mode))
        return 0

    def symlink(self, target: str, source: str) -> int:
        with self._creating(target, 0o777) as real:
            os.symlink(source, real)
        return 0

    def link(self, target: str, source: str) -> int:
        with self._creating(target, None) as real:
            os.link(self._real(source), real, follow_symlinks=False)
        return 0

    @contextlib.contextmanager
    def _creating(self, path: str, mode: int | None) -> Iterator[str]:
        """Yield the backing path of a name that the caller creates. `mode` is None for a file that exists already."""
        self._faults.check_space()
        with self._lock:
            self._faults.before(_label(CREATE, path))
            yield (real := self._real(path))
            self._journal.created(real)
            self._hidden.pop(path, None)
            if mode is not None:
                self._owners.created(real, mode, *self._caller())

    def unlink(self, path: str) -> int:
        with self._lock:
            if _HIDDEN.search(path):
                inode = os.lstat(self._real(path)).st_ino
                os.unlink(self._real(path))
                self._journal.forget_if_gone(inode)
            else:
                self._faults.before(_label(UNLINK, path))
                self._journal.remove(self._real(path))
        return 0

    rmdir = unlink

    def rename(self, old: str, new: str) -> int:
        with self._lock:
            if _HIDDEN.search(new):
                self._faults.before(_label(UNLINK, old))
                os.link(self._real(old), self._real(new))
                self._journal.remove(self._real(old))
                self._hidden[old] = threading.get_native_id(), self._journal.position
                return 0
            thread, position = self._hidden.pop(new, (None, None))
            if thread != threading.get_native_id():
                position = None
            if position is not None:
                self._faults.uncount(_label(UNLINK, new))
            try:
                self._faults.before(_label(RENAME, old), position)
            except OSError:
                if position is not None:  # a failed rename leaves its target in place
                    self._journal.undo(position)
                raise
            self._journal.rename(self._real(old), self._real(new), position)
        return 0

    # ---- metadata

    def getattr(self, path: str | None, file: int | None = None) -> dict[str, Any]:
        status = os.fstat(file) if file else os.lstat(self._real(path or ""))
        plain = {name: getattr(status, name) for name in ("st_size", "st_blocks", "st_ino")}
        times = {name: getattr(status, f"{name}_ns") for name in ("st_atime", "st_mtime", "st_ctime")}
        links = status.st_nlink - self._journal.spare_links[status.st_ino]
        return {**plain, **times, **self._owners.of(status)._asdict(), "st_nlink": max(1, links)}

    def readlink(self, path: str) -> str:
        return os.readlink(self._real(path))

    def chmod(self, path: str, mode: int) -> int:
        self._owners.chmod(self._real(path), mode)
        return 0

    def chown(self, path: str, uid: int, gid: int) -> int:
        self._owners.chown(self._real(path), uid, gid)
        return 0

    def utimens(self, path: str, times: tuple[int, int]) -> int:
        old = os.lstat(self._real(path))
        now = time.time_ns()
        accessed, written = (
            now if wanted == _NOW else before if wanted == _OMIT else wanted
            for wanted, before in zip(times, (old.st_atime_ns, old.st_mtime_ns), strict=True)
        )
        os.utime(self._real(path), ns=(accessed, written), follow_symlinks=False)
        return 0

    def statfs(self, path: str) -> dict[str, int]:
        stats = os.statvfs(self._folder)
        names = ("f_bsize", "f_frsize", "f_blocks", "f_bfree", "f_bavail", "f_files", "f_ffree", "f_namemax")
        return {name: getattr(stats, name) for name in names}

    def _real(self, path: str) -> str:
        hidden = _HIDDEN.search(path)
        return f"{self._removed}/{hidden[1]}" if hidden else self._folder + path


def _label(call: str, path: str | None) -> str:
    """Return a call's label. The directory of a container's volume is named after its path there, percent-encoded."""
    if path is None or _HIDDEN.search(path):
        return f"{call} (deleted)"
    top, slash, rest = path[1:].partition("/")
    return power.label(call, urllib.parse.unquote(top) + slash + rest or "./")
