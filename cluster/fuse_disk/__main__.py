"""`python -m cluster.fuse_disk CONTROL FOLDER MOUNTPOINT NAME [volumes]`: mount FOLDER with the faults in CONTROL.

NAME appears in the mount table. With `volumes`, every user can reach the files, which are deleted at the end. The
program prints "ready" and then answers requests: each line of stdin is a JSON list with the name of a method of
`DiskFaults` and its arguments. It unmounts at the end of stdin, so that nothing stays mounted if its parent dies.
"""

from __future__ import annotations

import contextlib
import errno
import json
import os
import resource
import shutil
import sys
import threading
import time
from pathlib import Path
from typing import Any

import mfusepy  # type: ignore[import-untyped, unused-ignore]

from cluster.errors import PlaceError
from cluster.faulty.control import ControlFile
from cluster.faulty.power import Keeps, Trap
from cluster.fuse_disk.disk_faults import DiskFaults
from cluster.fuse_disk.fuse_file_system import FaultyFolder
from cluster.fuse_disk.journal import Journal
from cluster.fuse_disk.owners import Owners, VirtualOwners
from cluster.places.fuse_mount import FUSE_TYPE, REMOVED_DIRECTORY, VOLUMES, restore, unmount

USAGE = "usage: python -m cluster.fuse_disk CONTROL FOLDER MOUNTPOINT NAME [volumes]"

#: Exit this long after unmounting, even if open files keep the file system alive.
END_BUDGET_S = 3.0
#: How long the kernel may cache a name. It caches no size, because a power failure changes both behind its back.
NAMES_CACHED_S = 0.2
#: RENAME_NOREPLACE from rename(2), which the kernel checks itself.
_NO_REPLACE = 1


class _Fuse(mfusepy.FUSE):  # type: ignore[misc, unused-ignore]
    def rename_fuse_3(self, old: bytes, new: bytes, flags: int) -> int:
        # The bindings ignore the flags, so an exchange would overwrite a file.
        return -errno.EINVAL if flags & ~_NO_REPLACE else int(super().rename_fuse_3(old, new, flags))


def _answer(faults: DiskFaults, request: list[Any]) -> object:
    match request:
        case ["watch", trap]:
            faults.watch(trap and Trap(*trap))
        case ["cut", keeps]:
            faults.cut(Keeps(keeps))
        case ["lose"]:
            lost = faults.lose()
            time.sleep(NAMES_CACHED_S if lost.changes else 0)
            return lost
        case [method]:
            return getattr(faults, method)()
    return None


def main() -> None:
    if len(sys.argv) < 5 or sys.argv[5:] not in ([], [VOLUMES]):
        sys.exit(USAGE)
    control, folder, point = map(Path, sys.argv[1:4])
    volumes, removed = VOLUMES in sys.argv[5:], folder.parent / REMOVED_DIRECTORY
    os.umask(0)  # the kernel has applied the caller's
    # Each file with unsynced data takes a descriptor.
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)

    class Mounted(FaultyFolder):
        def init(self, path: str) -> None:
            threading.Thread(target=begin, daemon=True).start()

    def begin() -> None:
        # Until the first stat, the kernel assumes that root owns the mount point. In a user namespace without a mapping
        # for root, that makes it unwritable.
        os.stat(point)
        print("ready", flush=True)

    journal = Journal(removed)
    faults = DiskFaults(folder.parent.name, ControlFile(control), journal, lambda: mfusepy.fuse_get_context()[2])
    owners = VirtualOwners() if volumes else Owners()
    files = Mounted(folder, removed, journal, faults, owners, lambda: mfusepy.fuse_get_context()[:2])

    def listen() -> None:
        with contextlib.suppress(BrokenPipeError):
            for line in sys.stdin:
                try:
                    reply = {"answer": _answer(faults, json.loads(line))}
                except OSError as problem:
                    reply = {"error": str(problem)}
                print(json.dumps(reply), flush=True)
        unmount(point)
        time.sleep(END_BUDGET_S)
        put_back()
        os._exit(0)

    def put_back() -> None:
        with contextlib.suppress(PlaceError):  # healing the run restores it later
            restore(point)
            if volumes:
                shutil.rmtree(point, ignore_errors=True)

    threading.Thread(target=listen, daemon=True).start()
    _Fuse(
        files,
        str(point),
        foreground=True,
        fsname=sys.argv[4],
        subtype=FUSE_TYPE.removeprefix("fuse."),
        use_ino=True,
        attr_timeout=0,
        entry_timeout=NAMES_CACHED_S,
        negative_timeout=NAMES_CACHED_S,
        allow_other=volumes,
        default_permissions=volumes,
    )
    put_back()


if __name__ == "__main__":
    main()
