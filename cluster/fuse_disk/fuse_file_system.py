"""A pass-through file system that injects the faults requested in a control file.

Rules.

1. Creating, renaming and removing files is durable immediately. File contents can be lost until they are synced.
2. A stall blocks writes and syncs, but not directory operations. A blocked call returns if its process is killed,
   because the process could not exit otherwise.
3. Losing unsynced data is a separate command (`lose`), because the file system cannot distinguish a writer's death from
   a close.
"""

from __future__ import annotations

import errno
import os
import signal
import threading
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from cluster.faulty.control import FORGETFUL, ControlFile, DiskMode, Order, Report
from cluster.fuse_disk.unsynced_writes import UndoLog

#: How often a blocked call checks whether it may continue.
WAIT_POLL_S = 0.01

#: UTIME_NOW and UTIME_OMIT from utimensat(2).
_NOW, _OMIT = (1 << 30) - 1, (1 << 30) - 2

_KILLED = 1 << (signal.SIGKILL - 1)


class FaultyFolder:
    """The FUSE operations. Paths start with a slash, file handles are this process's descriptors, and failures raise
    OSError. `caller` returns the id of the requesting thread, for calls that may block."""

    use_ns = True

    def __init__(self, folder: Path, control: ControlFile, unsynced: UndoLog, caller: Callable[[], int]) -> None:
        self._folder = str(folder)
        self._node = folder.parent.name
        self._control = control
        self._unsynced = unsynced
        self._caller = caller
        self._report = Report()
        self._waiting = 0
        self._lock = threading.Lock()

    def lose(self) -> int:
        """Discard unsynced writes and return the number of bytes lost."""
        order = self._control.order()
        lost = self._unsynced.lose(order.draws(self._node))
        with self._lock:
            self._report = self._report._replace(serial=order.serial, unsynced_bytes=lost)
            self._control.tell(self._report)
        return lost

    # ---- files

    def create(self, path: str, mode: int) -> int:
        self._check_space()
        return os.open(self._real(path), os.O_CREAT | os.O_RDWR | os.O_CLOEXEC | os.O_NOFOLLOW, mode)

    def open(self, path: str, flags: int) -> int:
        # The kernel passes explicit offsets, and the undo log needs read access to written files.
        flags &= ~(os.O_APPEND | os.O_CREAT | os.O_EXCL | getattr(os, "O_DIRECT", 0))
        if flags & os.O_ACCMODE == os.O_WRONLY:
            flags = flags & ~os.O_ACCMODE | os.O_RDWR
        truncates = bool(flags & os.O_TRUNC)
        file = os.open(self._real(path), flags & ~os.O_TRUNC | os.O_CLOEXEC)
        if truncates:
            self._truncate(file, 0)
        return file

    def read(self, path: str, size: int, offset: int, file: int) -> bytes:
        return os.pread(file, size, offset)

    def write(self, path: str, data: bytes, offset: int, file: int) -> int:
        order = self._await_order()
        if order.mode in (DiskMode.FULL, DiskMode.ERROR):
            self._update_report(order, hits=1)
            raise _error(errno.ENOSPC if order.mode is DiskMode.FULL else errno.EIO)
        if order.mode in FORGETFUL:
            written = self._unsynced.write(file, data, offset)
            self._update_report(order, hits=1)
            return written
        return os.pwrite(file, data, offset)

    def truncate(self, path: str, length: int, file: int | None = None) -> int:
        opened = os.open(self._real(path), os.O_RDWR | os.O_CLOEXEC) if file is None else file
        try:
            self._truncate(opened, length)
        finally:
            if file is None:
                os.close(opened)
        return 0

    def _truncate(self, file: int, length: int) -> None:
        if self._await_order().mode in FORGETFUL:
            self._unsynced.truncate(file, length)
        else:
            os.ftruncate(file, length)

    def fsync(self, path: str, datasync: int, file: int) -> int:
        order = self._await_order()
        if order.mode is DiskMode.ERROR:
            self._update_report(order, hits=1)
            raise _error(errno.EIO)
        if order.mode in FORGETFUL:
            self._update_report(order, hits=1)
            order = self._delay_sync(order)
        os.fdatasync(file)
        self._unsynced.synced(file)
        if order.mode in FORGETFUL:
            self._update_report(order, hits=1)
        return 0

    def flush(self, path: str, file: int) -> int:
        return 0

    def release(self, path: str, file: int) -> int:
        os.close(file)
        return 0

    # ---- directories and metadata

    def getattr(self, path: str, file: int | None = None) -> dict[str, Any]:
        status = os.lstat(self._real(path)) if file is None else os.fstat(file)
        whole = {name: getattr(status, name) for name in ("st_mode", "st_nlink", "st_uid", "st_gid", "st_size")}
        times = {name: getattr(status, f"{name}_ns") for name in ("st_atime", "st_mtime", "st_ctime")}
        return {**whole, **times, "st_blocks": status.st_blocks, "st_ino": status.st_ino}

    def readdir(self, path: str, file: int) -> Iterable[str]:
        return [".", "..", *os.listdir(self._real(path))]

    def mkdir(self, path: str, mode: int) -> int:
        self._check_space()
        os.mkdir(self._real(path), mode)
        return 0

    def rmdir(self, path: str) -> int:
        os.rmdir(self._real(path))
        return 0

    def unlink(self, path: str) -> int:
        os.unlink(self._real(path))
        return 0

    def rename(self, old: str, new: str) -> int:
        os.rename(self._real(old), self._real(new))
        return 0

    def link(self, target: str, source: str) -> int:
        os.link(self._real(source), self._real(target))
        return 0

    def symlink(self, target: str, source: str) -> int:
        os.symlink(source, self._real(target))
        return 0

    def readlink(self, path: str) -> str:
        return os.readlink(self._real(path))

    def chmod(self, path: str, mode: int) -> int:
        os.chmod(self._real(path), mode)
        return 0

    def chown(self, path: str, uid: int, gid: int) -> int:
        os.chown(self._real(path), uid, gid, follow_symlinks=False)
        return 0

    def utimens(self, path: str, times: tuple[int, int]) -> int:
        old = os.stat(self._real(path))
        now = time.time_ns()
        accessed, written = (
            now if wanted == _NOW else before if wanted == _OMIT else wanted
            for wanted, before in zip(times, (old.st_atime_ns, old.st_mtime_ns), strict=True)
        )
        os.utime(self._real(path), ns=(accessed, written))
        return 0

    def statfs(self, path: str) -> dict[str, int]:
        stats = os.statvfs(self._real(path))
        names = ("f_bsize", "f_frsize", "f_blocks", "f_bfree", "f_bavail", "f_files", "f_ffree", "f_namemax")
        return {name: getattr(stats, name) for name in names}

    # ---- the control file

    def _check_space(self) -> None:
        """Raise ENOSPC if the disk is full. Never stall here: the kernel holds the directory lock, so other processes
        would block on it and could not be killed."""
        order = self._control.order()
        if order.mode is DiskMode.FULL:
            self._update_report(order, hits=1)
            raise _error(errno.ENOSPC)

    def _await_order(self) -> Order:
        """Block while the disk is stalled, then return the currently requested disk fault."""
        order = self._control.order()
        if order.mode is not DiskMode.STALL:
            if order.mode not in FORGETFUL and self._unsynced.total:
                self._unsynced.keep()  # the fault ended without a kill
            return order
        caller = self._caller()
        self._update_report(order, hits=1, waits=1)
        try:
            while (now := self._control.order()).mode is DiskMode.STALL:
                _raise_if_killed(caller)
                time.sleep(WAIT_POLL_S)
        finally:
            self._update_report(self._control.order(), hits=0, waits=-1)
        return now

    def _delay_sync(self, order: Order) -> Order:
        """Delay a sync for as long as the requested disk fault demands. Return the request in effect afterwards."""
        caller, began = self._caller(), time.monotonic()
        while (left_s := order.sync_left_s(began, self._unsynced.total)) > 0:
            _raise_if_killed(caller)
            time.sleep(min(WAIT_POLL_S, left_s))
            now = self._await_order()
            if now != order and now.mode in FORGETFUL:
                self._update_report(now, hits=1)
            order = now
        return order

    def _update_report(self, order: Order, *, hits: int, waits: int = 0) -> None:
        with self._lock:
            self._waiting += waits
            before = self._report.hits if self._report.serial == order.serial else 0
            self._report = Report(order.serial, before + hits, self._unsynced.total, self._waiting > 0)
            self._control.tell(self._report)

    def _real(self, path: str) -> str:
        return self._folder + path


def _raise_if_killed(thread: int) -> None:
    """Raise EINTR if the thread has SIGKILL pending, since it cannot exit until its call returns."""
    try:
        with open(f"/proc/{thread}/status") as status:
            pending = next((line.split()[1] for line in status if line.startswith("SigPnd:")), "0")
    except OSError:
        pending = "0"
    if int(pending, 16) & _KILLED:
        raise _error(errno.EINTR)


def _error(number: int) -> OSError:
    return OSError(number, os.strerror(number))
