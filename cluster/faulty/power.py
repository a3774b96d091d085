"""The values that the testbed and a mounted disk (`cluster.fuse_disk`) exchange about power cuts."""

from __future__ import annotations

import re
from enum import StrEnum
from fnmatch import fnmatchcase
from typing import NamedTuple

#: The kinds of call that change a disk. `create` includes directories and links, and `truncate` any change of size.
CALLS = CREATE, WRITE, TRUNCATE, SYNC, RENAME, UNLINK = "create", "write", "truncate", "sync", "rename", "unlink"

#: A UUID, a long hexadecimal number, a random word of `mkstemp`, or a number.
_VARYING = re.compile(
    r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
    r"|(?<![A-Za-z])[0-9a-fA-F]{8,}(?![A-Za-z])"
    r"|(?<=[.-])(?=[a-z]*[A-Z0-9])(?=[A-Z0-9]*[a-z])[A-Za-z0-9]{6,}"
    r"|[0-9]+"
)


class Keeps(StrEnum):
    """What survives a power cut although it was not synced. Each member includes the ones before it."""

    NOTHING = "nothing"
    SETUP = "setup"  # what was written before the nodes were first ready
    NAMES = "names"  # directory changes and truncations before the cut
    WRITES = "writes"  # everything before the cut


class Trap(NamedTuple):
    """The call that triggers a fault: the `nth` that matches `call`, such as "rename *.tmp".

    If `fails` is set, that call fails with EIO. Otherwise the power is cut just before it.
    """

    call: str
    nth: int = 1
    fails: bool = False

    def matches(self, label: str) -> bool:
        """Return whether a call's label has this kind of call, and the pattern matches its path or its last part."""
        (wanted, _, pattern), (call, _, path) = self.call.partition(" "), label.partition(" ")
        names = path, re.sub(r".*/(?=.)", "", path)
        return call == wanted and (pattern in ("", path) or any(fnmatchcase(name, pattern) for name in names))


class Activity(NamedTuple):
    """What a disk has seen: the `calls` of each label since the node or the run started, in order.

    `trapped` is the label of the call that fell into the trap. `used` is whether the node has ever written a file.
    `receives_syncfs` is whether the kernel passes sync(2) and syncfs(2) on to the disk.
    """

    calls: dict[str, int]
    trapped: str | None
    used: bool
    receives_syncfs: bool = True


class Loss(NamedTuple):
    """What a power failure has undone: written bytes, and changes of directories and sizes."""

    written: int = 0
    changes: int = 0


def label(call: str, path: str) -> str:
    """Return a call's label, such as "rename snap/N.tmp". Files whose names differ only in numbers are of one kind."""
    return f"{call} {_VARYING.sub('N', path)}"
