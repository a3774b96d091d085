"""`python -m cluster.fuse_disk CONTROL FOLDER MOUNTPOINT NAME`: mount FOLDER at MOUNTPOINT with the faults in CONTROL.

NAME appears in the mount table. The program prints "ready" and then reads commands from stdin: "lose" undoes the
unsynced writes and prints "lost" with their size in bytes. It unmounts at the end of stdin, so that nothing stays
mounted if its parent dies.
"""

from __future__ import annotations

import contextlib
import os
import sys
import threading
import time
from pathlib import Path

import mfusepy  # type: ignore[import-untyped, unused-ignore]

from cluster.errors import PlaceError
from cluster.faulty.control import ControlFile
from cluster.fuse_disk.fuse_file_system import FaultyFolder
from cluster.fuse_disk.unsynced_writes import UndoLog
from cluster.places.fuse_mount import FUSE_TYPE, restore, unmount

USAGE = "usage: python -m cluster.fuse_disk CONTROL FOLDER MOUNTPOINT NAME"

#: Exit this long after unmounting, even if open files keep the file system alive.
END_BUDGET_S = 3.0


def main() -> None:
    if len(sys.argv) != 5:
        sys.exit(USAGE)
    control, folder, point, name = sys.argv[1:]

    class Mounted(FaultyFolder):
        def init(self, path: str) -> None:
            threading.Thread(target=begin, daemon=True).start()

    def begin() -> None:
        # Until the first stat, the kernel assumes that root owns the mount point. In a user namespace without a mapping
        # for root, that makes it unwritable.
        os.stat(point)
        print("ready", flush=True)

    files = Mounted(Path(folder), ControlFile(Path(control)), UndoLog(), lambda: mfusepy.fuse_get_context()[2])

    def listen() -> None:
        for line in sys.stdin:
            if line.strip() == "lose":
                print(f"lost {files.lose()}", flush=True)
        unmount(Path(point))
        time.sleep(END_BUDGET_S)
        put_back()
        os._exit(0)

    def put_back() -> None:
        with contextlib.suppress(PlaceError):  # healing the run restores it later
            restore(Path(point))

    threading.Thread(target=listen, daemon=True).start()
    # Cached sizes go stale when bytes are lost. Cached names cannot.
    forget = {"attr_timeout": 0, "entry_timeout": 3600, "negative_timeout": 3600}
    mfusepy.FUSE(files, point, foreground=True, fsname=name, subtype=FUSE_TYPE.removeprefix("fuse."), **forget)
    put_back()


if __name__ == "__main__":
    main()
