"""`python -m cluster.mounted CONTROL FOLDER MOUNTPOINT NAME`: mounts FOLDER at MOUNTPOINT, failing as CONTROL says.

NAME is what the mount is called in the list of mounts. Says "ready" on stdout; then reads lines from stdin: "lose"
undoes what was written and not synced, answered by "lost" and how many bytes that was. The end of stdin unmounts,
so that nothing stays mounted when whoever started this dies.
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
from cluster.mounted.files import FaultyFolder
from cluster.mounted.unsynced import Unsynced
from cluster.places.mount import FUSE_TYPE, restore, unmount

USAGE = "usage: python -m cluster.mounted CONTROL FOLDER MOUNTPOINT NAME"

#: Whoever still has files open keeps the file system alive after it is unmounted.
END_BUDGET_S = 3.0


def main() -> None:
    if len(sys.argv) != 5:
        sys.exit(USAGE)
    control, folder, point, name = sys.argv[1:]

    class Mounted(FaultyFolder):
        def init(self, path: str) -> None:
            threading.Thread(target=begin, daemon=True).start()

    def begin() -> None:
        # Until it has asked, the kernel takes the folder for root's; and where there is no root, as in other users'
        # namespaces, it lets nobody write to what is his.
        os.stat(point)
        print("ready", flush=True)

    files = Mounted(Path(folder), ControlFile(Path(control)), Unsynced(), lambda: mfusepy.fuse_get_context()[2])

    def listen() -> None:
        for line in sys.stdin:
            if line.strip() == "lose":
                print(f"lost {files.lose()}", flush=True)
        unmount(Path(point))
        time.sleep(END_BUDGET_S)
        put_back()
        os._exit(0)

    def put_back() -> None:
        with contextlib.suppress(PlaceError):  # then whoever heals the run does it
            restore(Path(point))

    threading.Thread(target=listen, daemon=True).start()
    # What is remembered of sizes is wrong after bytes were lost; names can't be.
    forget = {"attr_timeout": 0, "entry_timeout": 3600, "negative_timeout": 3600}
    mfusepy.FUSE(files, point, foreground=True, fsname=name, subtype=FUSE_TYPE.removeprefix("fuse."), **forget)
    put_back()


if __name__ == "__main__":
    main()
