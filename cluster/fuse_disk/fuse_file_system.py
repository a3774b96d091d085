"""A pass-through file system whose changes go through a journal, and whose calls meet the disk's faults."""

from __future__ import annotations

import contextlib
import errno
import functools
import os
import stat
import struct
import time
import urllib.parse
from collections.abc import Callable, Iterator
from pathlib import Path

from cluster.faulty import power
from cluster.faulty.power import CREATE, RENAME, SYNC, TRUNCATE, UNLINK, WRITE
from cluster.fuse_disk import protocol
from cluster.fuse_disk.disk_faults import DiskFaults, error
from cluster.fuse_disk.journal import Journal
from cluster.fuse_disk.nodes import Nodes
from cluster.fuse_disk.owners import Owners
from cluster.fuse_disk.unsynced_writes import KEEP_SIZE, PUNCH_HOLE, ZERO_RANGE

#: The flags of rename(2). The kernel checks the first itself.
_NO_REPLACE, _EXCHANGE = 1, 2
#: Which arguments of `setattr` are valid.
_MODE, _UID, _GID, _SIZE, _ATIME, _MTIME, _HANDLE, _ATIME_NOW, _MTIME_NOW = (1 << bit for bit in range(9))


class FaultyFolder:
    """The operations of a `protocol.Session`. A `file` is a descriptor of this process.

    `uses_disk` returns whether a thread is one of those that the disk is for.
    """

    def __init__(
        self,
        folder: Path,
        session: protocol.Session,
        journal: Journal,
        faults: DiskFaults,
        owners: Owners,
        uses_disk: Callable[[int], bool],
    ) -> None:
        self._session, self._journal, self._faults, self._owners = session, journal, faults, owners
        self._uses_disk = uses_disk
        self._nodes = Nodes(folder)
        self._prefix = self._path(protocol.ROOT, "")
        self._listings: dict[int, list[str]] = {}
        #: The node of the latest write and the journal's position, if that write has synced itself.
        self._synced: tuple[int, int] | None = None

    # ---- nodes

    def lookup(self, parent: int, name: str) -> bytes:
        try:
            return self._entry(os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=self._nodes[parent]))
        except FileNotFoundError:
            return protocol.NO_ENTRY

    def _entry(self, descriptor: int) -> bytes:
        return self._attributes(self._nodes.add(descriptor), as_entry=True)

    def forget(self, node: int, lookups: int) -> None:
        if self._nodes.forget(node, lookups):
            self._journal.forget_if_gone(node)

    def forget_many(self, _node: int, pairs: bytes) -> None:
        for node, lookups in struct.iter_unpack("QQ", pairs):
            self.forget(node, lookups)

    # ---- files

    def create(self, parent: int, mode: int, name: str) -> bytes:
        with self._creating(parent, name, mode) as path:
            file = os.open(path, os.O_CREAT | os.O_EXCL | os.O_RDWR, self._owners.backing_mode(mode))
        return self.lookup(parent, name) + self._opened(file)

    def tmpfile(self, parent: int, mode: int) -> bytes:
        self._faults.check_space()
        file = os.open(self._handle(parent), os.O_TMPFILE | os.O_RDWR, self._owners.backing_mode(mode))
        self._owners.created(os.fstat(file), os.fstat(self._nodes[parent]), mode, *self._session.caller[:2])
        return self._entry(os.dup(file)) + self._opened(file)

    def open(self, node: int, flags: int) -> bytes:
        # The undo log reads what a write replaces.
        return self._opened(os.open(self._handle(node), os.O_RDWR if flags & os.O_ACCMODE else os.O_RDONLY))

    def _opened(self, file: int) -> bytes:
        self._nodes.opened[file] = os.fstat(file).st_ino
        return protocol.opened(file)

    def release(self, _node: int, file: int) -> None:
        del self._nodes.opened[file]
        self._listings.pop(file, None)
        os.close(file)

    def read(self, _node: int, file: int, offset: int, size: int) -> bytes:
        return os.pread(file, size, offset)

    def lseek(self, _node: int, file: int, offset: int, whence: int) -> bytes:
        return struct.pack("Q", os.lseek(file, offset, whence))

    def write(self, node: int, file: int, offset: int, flags: int, data: bytes) -> bytes:
        count = self._faults.write(self._label(WRITE, node, file), lambda: self._journal.write(file, data, offset))
        self._synced = None
        # The kernel follows a synchronous write with a sync, unless it is a direct one that was queued.
        if flags & os.O_DSYNC and flags & os.O_DIRECT:
            self.fsync(node, file)
            self._synced = node, self._journal.position
        return struct.pack("I4x", count)

    def fallocate(self, node: int, file: int, offset: int, size: int, mode: int) -> None:
        if mode & (PUNCH_HOLE | ZERO_RANGE):
            self._faults.await_order()
            self._faults.before(self._label(WRITE, node, file))
            self._journal.punch(file, offset, size)
            self._synced = None
        else:
            self._faults.check_space()
        if not mode & KEEP_SIZE and offset + size > os.fstat(file).st_size:
            self._truncate(node, file, offset + size)

    def _truncate(self, node: int, file: int, size: int) -> None:
        self._faults.await_order()
        if size == os.fstat(file).st_size:
            os.utime(file)
        else:
            self._faults.before(self._label(TRUNCATE, node, file))
            self._journal.truncate(file, size)

    def fsync(self, node: int, file: int) -> None:
        synced, self._synced = self._synced, None
        if synced != (node, self._journal.position):  # else one call would be counted and delayed twice
            self._faults.sync(self._label(SYNC, node, file), lambda: self._journal.sync(node))

    def syncfs(self, _node: int) -> None:
        # sync(2) reaches every disk of the machine. Another node's must neither store this one nor wait for it.
        if self._uses_disk(self._session.caller.thread):
            self._faults.sync(f"{SYNC} (everything)", self._journal.sync_all)

    # ---- directories

    def readdir(self, _node: int, file: int, offset: int, size: int) -> bytes:
        if not offset or file not in self._listings:
            self._listings[file] = [".", "..", *os.listdir(file)]

        def files() -> Iterator[tuple[int, str, os.stat_result]]:
            for following, name in enumerate(self._listings[file][offset:], offset + 1):
                with contextlib.suppress(FileNotFoundError):
                    yield following, name, os.lstat(name, dir_fd=file)

        return protocol.listing(files(), size)

    def fsyncdir(self, node: int, file: int) -> None:
        label = _label(SYNC, self._prefix, self._path(node, ""))
        self._faults.sync(label, lambda: self._journal.sync(os.fstat(file).st_ino))

    def mkdir(self, parent: int, mode: int, name: str) -> bytes:
        with self._creating(parent, name, mode) as path:
            os.mkdir(path, self._owners.backing_mode(mode))
        return self.lookup(parent, name)

    def mknod(self, parent: int, mode: int, name: str) -> bytes:
        if stat.S_ISCHR(mode) or stat.S_ISBLK(mode):
            raise error(errno.EPERM)
        with self._creating(parent, name, mode) as path:
            os.mknod(path, stat.S_IFMT(mode) | self._owners.backing_mode(mode))
        return self.lookup(parent, name)

    def symlink(self, parent: int, name: str, content: str) -> bytes:
        with self._creating(parent, name, 0o777) as path:
            os.symlink(content, path)
        return self.lookup(parent, name)

    def link(self, parent: int, node: int, name: str) -> bytes:
        with self._creating(parent, name, None):
            os.link(self._handle(node), name, dst_dir_fd=self._nodes[parent], follow_symlinks=True)
        return self.lookup(parent, name)

    @contextlib.contextmanager
    def _creating(self, parent: int, name: str, mode: int | None) -> Iterator[str]:
        """Yield the backing path of a name that the caller creates. `mode` is None for a file that exists already."""
        self._faults.check_space()
        yield (path := self._changing(CREATE, parent, name))
        self._journal.created(path)
        if mode is not None:
            self._owners.created(os.lstat(path), os.fstat(self._nodes[parent]), mode, *self._session.caller[:2])

    def remove(self, parent: int, name: str) -> None:
        self._journal.remove(self._changing(UNLINK, parent, name))

    def rename(self, parent: int, new_parent: int, name: str, new_name: str) -> None:
        self.rename_with_flags(parent, new_parent, 0, name, new_name)

    def rename_with_flags(self, parent: int, new_parent: int, flags: int, name: str, new_name: str) -> None:
        if flags not in (0, _NO_REPLACE, _EXCHANGE):
            raise error(errno.EINVAL)
        change = self._journal.exchange if flags == _EXCHANGE else self._journal.rename
        change(self._changing(RENAME, parent, name), self._path(new_parent, new_name))

    def _changing(self, call: str, parent: int, name: str) -> str:
        """Count a call that changes a name, and return the name's backing path."""
        self._faults.before(_label(call, self._prefix, path := self._path(parent, name)))
        return path

    # ---- metadata

    def getattr(self, node: int) -> bytes:
        return self._attributes(os.fstat(self._nodes[node]), as_entry=False)

    def _attributes(self, status: os.stat_result, *, as_entry: bool) -> bytes:
        spare = self._journal.spare_links[status.st_ino]
        links = 0 if spare and stat.S_ISDIR(status.st_mode) else status.st_nlink - spare
        return protocol.attributes(status, self._owners.of(status), links, as_entry=as_entry)

    def setattr(self, node: int, valid: int, file: int, size: int, *values: int) -> bytes:
        atime_s, mtime_s, atime_ns, mtime_ns, mode, uid, gid = values
        if valid & _SIZE:
            with open(os.dup(file) if valid & _HANDLE else self._handle(node), "r+b", buffering=0) as opened:
                self._truncate(node, opened.fileno(), size)
        path = self._handle(node)
        if valid & (_UID | _GID):
            self._owners.chown(path, uid if valid & _UID else -1, gid if valid & _GID else -1)
        if valid & _MODE:
            self._owners.chmod(path, mode)
        if valid & (_ATIME | _MTIME):
            old, now = os.stat(path), time.time_ns()
            atime = now if valid & _ATIME_NOW else atime_s * 10**9 + atime_ns if valid & _ATIME else old.st_atime_ns
            mtime = now if valid & _MTIME_NOW else mtime_s * 10**9 + mtime_ns if valid & _MTIME else old.st_mtime_ns
            os.utime(path, ns=(atime, mtime))
        return self.getattr(node)

    def access(self, node: int, mask: int) -> None:
        if not os.access(self._handle(node), mask):
            raise error(errno.EACCES)

    def readlink(self, node: int) -> bytes:
        return os.readlink(b"", dir_fd=self._nodes[node])

    def statfs(self, _node: int) -> bytes:
        return protocol.space(os.statvfs(self._prefix))

    # ---- paths

    def _handle(self, node: int) -> str:
        """Return a path that leads to the node itself, even if that is a symbolic link or has no name."""
        return f"/proc/self/fd/{self._nodes[node]}"

    def _path(self, parent: int, name: str) -> str:
        return f"{os.readlink(self._handle(parent))}/{name}"

    def _label(self, call: str, node: int, file: int) -> str:
        """Return the label of a call on an open file, which may have lost the name that it was opened by."""
        label = _label(call, self._prefix, os.readlink(f"/proc/self/fd/{file}"))
        return _label(call, self._prefix, os.readlink(self._handle(node))) if label.endswith(" (deleted)") else label


@functools.lru_cache(maxsize=1024)
def _label(call: str, prefix: str, path: str) -> str:
    """Return a call's label. The directory of a container's volume is named after its path there, percent-encoded."""
    if not path.startswith(prefix) or path.rstrip("/").endswith(" (deleted)"):
        return f"{call} (deleted)"
    top, slash, rest = path.removeprefix(prefix).partition("/")
    return power.label(call, urllib.parse.unquote(top) + slash + rest or "./")
