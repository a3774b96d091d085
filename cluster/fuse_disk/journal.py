"""Makes changes to a directory tree, and undoes those that a power failure can lose.

A state after a power failure must be one that a common file system can be left in, or the test would blame a correct
service. The model is a file system with an ordered journal and delayed allocation, such as XFS or ext4:

1. A file's data is durable once that file is synced, and not before, however old it is. Syncing its directory or
   renaming it does not help, so a renamed file can be empty.
2. Changes of directories and truncations become durable in the order in which they were made. A rename is atomic.
3. A sync commits the journal up to the last change of that file or directory. So syncing a new file also stores its
   name, and a rename is lost only if nothing that was changed after it has been synced.
4. A write is torn only between pages.

Changes of owners, modes and times are never undone. Each change has a *position* in the journal. A *mark* is a position
up to which unsynced changes can be kept, as if the kernel had written them back by itself.
"""

from __future__ import annotations

import errno
import itertools
import os
import random
import stat
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from cluster.faulty.power import Loss
from cluster.fuse_disk.unsynced_writes import UndoLog

#: A full journal commits its oldest changes. This bounds the space of removed files.
CHANGES_MAX = 10_000


@dataclass(frozen=True, slots=True)
class _Change:
    position: int
    #: The files and directories whose sync commits it.
    inodes: tuple[int, ...]
    undo: Callable[[], object]
    commit: Callable[[], object]


class Journal:
    """The unsynced changes of one directory tree. It is not thread-safe. File errors propagate as OSError.

    Removed files wait in the directory `removed`, on the same file system, until their removal is durable.
    """

    def __init__(self, removed: Path) -> None:
        self.position = 0
        #: The number of links in `removed` to each inode.
        self.spare_links: Counter[int] = Counter()
        self._removed = removed
        self._numbers = itertools.count()
        self._mark = 0
        self._changes: list[_Change] = []
        self._files: dict[int, UndoLog] = {}
        self._files_max = os.sysconf("SC_OPEN_MAX") // 2

    @property
    def unsynced(self) -> Loss:
        """What a power failure would lose now."""
        return Loss(sum(file.written for file in self._files.values()), len(self._changes))

    def mark(self) -> int:
        """Return a position that is after all changes so far, and not after any later one."""
        self.position += 1
        self._mark = self.position
        return self._mark

    # ---- contents

    def write(self, descriptor: int, data: bytes, offset: int) -> int:
        """Write to a file, whose descriptor must also be readable."""
        return self._log(descriptor).write(data, offset, self.position, self._mark)

    def punch(self, descriptor: int, offset: int, size: int) -> None:
        """Make a hole in a file. It becomes durable as a write does."""
        self._log(descriptor).punch(offset, size, self.position, self._mark)

    def truncate(self, descriptor: int, size: int) -> None:
        log, position = self._log(descriptor), self.position + 1
        log.truncate(size, position)
        self._add((os.fstat(descriptor).st_ino,), commit=lambda: log.keep_truncation(position))

    def sync(self, inode: int) -> None:
        """Make a file or a directory durable."""
        last = max((change.position for change in self._changes if inode in change.inodes), default=-1)
        if (log := self._files.pop(inode, None)) is not None:
            last = max(last, log.position)
            log.close()
        self._commit(last + 1)

    def sync_all(self) -> None:
        self._commit(self.position + 1)
        while self._files:
            self._files.popitem()[1].close()

    def make_room(self) -> None:
        """Write the oldest files back if their undo logs take half of the descriptors, as in a copy of a large tree."""
        if len(self._files) > self._files_max:
            logs = [self._files.pop(inode) for inode in list(self._files)[: self._files_max // 8]]
            self._commit(max(log.position for log in logs) + 1)
            for log in logs:
                log.close()

    def forget_if_gone(self, inode: int) -> None:
        """Drop the undo log of a file that no power failure can bring back."""
        if inode in self._files and os.fstat(self._files[inode].descriptor).st_nlink == 0:
            self._files.pop(inode).close()

    def _log(self, descriptor: int) -> UndoLog:
        inode = os.fstat(descriptor).st_ino
        if inode not in self._files:
            self._files[inode] = UndoLog(descriptor)
        return self._files[inode]

    # ---- names

    def created(self, path: str) -> None:
        """Record that the caller has just created a file, directory or link."""
        self._add(_inodes(path, os.path.dirname(path)), undo=lambda: _remove(path))

    def remove(self, path: str) -> None:
        """Remove a file or an empty directory."""
        inodes = _inodes(path, os.path.dirname(path))
        self._add(inodes, *self._set_aside(path, os.rename))

    def rename(self, old: str, new: str) -> None:
        """Rename a file or a directory."""
        inodes = _inodes(old, os.path.dirname(old), os.path.dirname(new))
        put_back, discard = _nothing, _nothing
        if os.path.lexists(new):
            if _inodes(new) == inodes[:1]:
                return  # rename(2) leaves two links to one file alone
            put_back, discard = self._set_aside(new, os.rename if _is_directory(new) else _link)
        os.rename(old, new)

        def undo() -> None:
            os.rename(new, old)
            put_back()

        self._add(inodes, undo, discard)

    def exchange(self, first: str, second: str) -> None:
        """Swap two names."""

        def swap() -> None:
            os.rename(first, spare := self._removed / "exchanged")
            os.rename(second, first)
            os.rename(spare, second)

        inodes = _inodes(first, second, os.path.dirname(first), os.path.dirname(second))
        swap()
        self._add(inodes, swap)

    def _set_aside(self, path: str, move: Callable[[str, str], None]) -> tuple[Callable[[], None], Callable[[], None]]:
        """Keep a file that loses its name. Return the functions that put it back and that discard it."""
        if _is_directory(path) and os.listdir(path):
            raise OSError(errno.ENOTEMPTY, os.strerror(errno.ENOTEMPTY))
        (inode,), spare = _inodes(path), str(self._removed / str(next(self._numbers)))
        move(path, spare)
        self.spare_links[inode] += 1

        def uncount() -> None:
            self.spare_links[inode] -= 1
            if not self.spare_links[inode]:
                del self.spare_links[inode]

        def put_back() -> None:
            os.rename(spare, path)
            uncount()

        def discard() -> None:
            _remove(spare)
            uncount()
            self.forget_if_gone(inode)

        return put_back, discard

    def _add(
        self,
        inodes: tuple[int, ...],
        undo: Callable[[], object] = lambda: None,
        commit: Callable[[], object] = lambda: None,
    ) -> None:
        self.position += 1
        self._changes.append(_Change(self.position, inodes, undo, commit))
        if len(self._changes) > CHANGES_MAX:
            self._commit(self._changes[CHANGES_MAX // 2].position)

    def _commit(self, before: int) -> None:
        durable = [change for change in self._changes if change.position < before]
        self._changes = [change for change in self._changes if change.position >= before]
        for change in durable:
            change.commit()

    # ---- power failures

    def keep(self, *, names_before: int, writes_before: int) -> None:
        """Make the changes before these marks durable."""
        self._commit(max(names_before, writes_before))
        for log in self._files.values():
            log.keep_before(writes_before)

    def lose(self, draws: random.Random) -> Loss:
        """Undo everything that is not durable."""
        changes, self._changes = self._changes, []
        files, self._files = self._files, {}
        # A file that has grown on the disk has committed the journal up to that write.
        torn_before = min((change.position for change in changes), default=self.position + 1)
        lost = 0
        for log in files.values():
            lost += log.undo(draws, torn_before)
            log.close()
        for change in reversed(changes):
            change.undo()
        return Loss(lost, len(changes))


def _inodes(*paths: str) -> tuple[int, ...]:
    return tuple(os.lstat(path).st_ino for path in paths)


def _is_directory(path: str) -> bool:
    return stat.S_ISDIR(os.lstat(path).st_mode)


def _link(path: str, link: str) -> None:
    os.link(path, link, follow_symlinks=False)


def _remove(path: str) -> None:
    (os.rmdir if _is_directory(path) else os.unlink)(path)


def _nothing() -> None:
    pass
