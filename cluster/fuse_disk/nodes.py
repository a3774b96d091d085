"""The files that the kernel knows. A *node* is its number for one, here the inode number of the backing file.

A node is reached through a descriptor, so all links to a file are one file, and it works without any. The kernel may
know more files than a process can have open. Those that it looked up longest ago then keep only their path, unless they
are open or directories. It looks a file up again before it renames or removes it.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections import Counter
from pathlib import Path

from cluster.fuse_disk.protocol import ROOT


class Nodes:
    def __init__(self, root: Path) -> None:
        #: The node of each open file.
        self.opened: dict[int, int] = {}
        self._directories = {ROOT: os.open(root, os.O_PATH)}
        self._files: dict[int, int] = {}
        self._files_max = os.sysconf("SC_OPEN_MAX") // 4
        self._paths: dict[int, str] = {}
        self._lookups: Counter[int] = Counter()

    def __getitem__(self, node: int) -> int:
        """Return a descriptor of the node. A file's is valid until another file is added or asked for."""
        if (descriptor := self._files.get(node) or self._directories.get(node)) is not None:
            return descriptor
        with contextlib.suppress(FileNotFoundError):
            if os.lstat(self._paths[node]).st_ino == node:
                self._make_room()  # the kernel opens a cached name without a lookup
                return self._files.setdefault(node, os.open(self._paths[node], os.O_PATH | os.O_NOFOLLOW))
        raise OSError(errno.ESTALE, os.strerror(errno.ESTALE))

    def add(self, descriptor: int) -> os.stat_result:
        """Count a lookup, take over the descriptor that it has found, and return the file's status."""
        status = os.fstat(descriptor)
        self._close(status.st_ino)  # the new descriptor has a current name
        self._make_room()
        (self._directories if stat.S_ISDIR(status.st_mode) else self._files)[status.st_ino] = descriptor
        self._lookups[status.st_ino] += 1
        return status

    def forget(self, node: int, lookups: int) -> bool:
        """Take back lookups, and return whether they were the node's last."""
        self._lookups[node] -= lookups
        if self._lookups[node]:
            return False
        del self._lookups[node]
        self._close(node)
        return True

    def _make_room(self) -> None:
        if len(self._files) > self._files_max:
            for node in set(list(self._files)[: self._files_max // 2]).difference(self.opened.values()):
                self._paths[node] = os.readlink(f"/proc/self/fd/{self._files[node]}")
                os.close(self._files.pop(node))

    def _close(self, node: int) -> None:
        self._paths.pop(node, None)
        if (descriptor := self._files.pop(node, None) or self._directories.pop(node, None)) is not None:
            os.close(descriptor)
