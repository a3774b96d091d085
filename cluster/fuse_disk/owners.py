"""The owners and modes of a mounted disk's files."""

from __future__ import annotations

import os
import stat
from typing import NamedTuple


class Access(NamedTuple):
    st_uid: int
    st_gid: int
    st_mode: int


class Owners:
    """Uses those of the backing files, for a disk that only the user who mounted it can reach."""

    def of(self, status: os.stat_result) -> Access:
        return Access(status.st_uid, status.st_gid, status.st_mode)

    def backing_mode(self, mode: int) -> int:
        """Return the permissions with which to create the backing file of a file with this mode."""
        return stat.S_IMODE(mode)

    def created(self, status: os.stat_result, directory: os.stat_result, mode: int, uid: int, gid: int) -> None:
        """Record who has created a file, and with which mode."""

    def chmod(self, path: str, mode: int) -> None:
        os.chmod(path, mode)

    def chown(self, path: str, uid: int, gid: int) -> None:
        os.chown(path, uid, gid)


class VirtualOwners(Owners):
    """Keeps them in memory, for containers. The kernel checks permissions against them.

    The backing files belong to the testbed's user, who therefore needs no privileges, and a container cannot leave a
    set-user-ID file on the host. Files that were there before the mount appear to belong to root, as a new volume does.
    """

    def __init__(self) -> None:
        self._by_inode: dict[int, Access] = {}

    def of(self, status: os.stat_result) -> Access:
        return self._by_inode.get(status.st_ino) or Access(0, 0, status.st_mode)

    def backing_mode(self, mode: int) -> int:
        return stat.S_IRWXU

    def created(self, status: os.stat_result, directory: os.stat_result, mode: int, uid: int, gid: int) -> None:
        parent = self.of(directory)
        if parent.st_mode & stat.S_ISGID:
            gid, mode = parent.st_gid, mode | stat.S_ISGID * stat.S_ISDIR(status.st_mode)
        self._by_inode[status.st_ino] = Access(uid, gid, stat.S_IFMT(status.st_mode) | stat.S_IMODE(mode))

    def chmod(self, path: str, mode: int) -> None:
        status = os.stat(path)
        self._by_inode[status.st_ino] = self.of(status)._replace(
            st_mode=stat.S_IFMT(status.st_mode) | stat.S_IMODE(mode)
        )

    def chown(self, path: str, uid: int, gid: int) -> None:
        status = os.stat(path)
        old = self.of(status)
        self._by_inode[status.st_ino] = Access(
            old.st_uid if uid == -1 else uid, old.st_gid if gid == -1 else gid, old.st_mode
        )
