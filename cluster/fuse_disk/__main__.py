"""`python -m cluster.fuse_disk CONTROL FOLDER MOUNTPOINT NAME [volumes]`: mount FOLDER with the faults in CONTROL.

NAME appears in the mount table. With `volumes`, every user can reach the files, which are deleted at the end. The
program prints "ready" and then answers requests: each line of stdin is a JSON list with the name of a method of
`DiskFaults` and its arguments. It unmounts at the end of stdin, so that nothing stays mounted if its parent dies.
"""

from __future__ import annotations

import contextlib
import json
import os
import resource
import shutil
import sys
import time
from pathlib import Path
from typing import Any

from cluster.errors import PlaceError
from cluster.faulty.control import ControlFile
from cluster.faulty.power import Keeps, Loss, Trap
from cluster.fuse_disk import mounting
from cluster.fuse_disk.disk_faults import DiskFaults
from cluster.fuse_disk.fuse_file_system import FaultyFolder
from cluster.fuse_disk.journal import Journal
from cluster.fuse_disk.owners import Owners, VirtualOwners
from cluster.fuse_disk.protocol import NAMES_CACHED_S, Session
from cluster.places.fuse_mount import REMOVED_DIRECTORY, VOLUMES, restore, unmount

USAGE = "usage: python -m cluster.fuse_disk CONTROL FOLDER MOUNTPOINT NAME [volumes]"


def _answer(faults: DiskFaults, request: list[Any]) -> object:
    match request:
        case ["watch", trap]:
            faults.watch(trap and Trap(*trap))
        case ["cut", keeps]:
            faults.cut(Keeps(keeps))
        case [method]:
            return getattr(faults, method)()
    return None


def _has_mounted(thread: int, device: int, *, volumes: bool) -> bool:
    """Return whether a thread has the disk mounted. With `volumes`, the host does not count: it has the disk's root."""
    try:
        mounts = [line.split(b" ") for line in Path(f"/proc/{thread}/mountinfo").read_bytes().splitlines()]
    except OSError:
        return False
    roots = {mount[3] for mount in mounts if mount[2] == b"%d:%d" % (os.major(device), os.minor(device))}
    return bool(roots) and not (volumes and b"/" in roots)


def main() -> None:
    if len(sys.argv) < 5 or sys.argv[5:] not in ([], [VOLUMES]):
        sys.exit(USAGE)
    control, folder, point = map(Path, sys.argv[1:4])
    volumes, removed = VOLUMES in sys.argv[5:], folder.parent / REMOVED_DIRECTORY
    os.umask(0)  # the kernel has applied the caller's
    # Each file that is in use or has unsynced data takes a descriptor.
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)

    orders, journal, owners = ControlFile(control), Journal(removed), VirtualOwners() if volumes else Owners()
    connection = mounting.mount(point, sys.argv[4], all_users=volumes)
    try:
        # Never closed. The end of a mount waits for an answer from this process, unless the connection has ended first.
        # Without this reference, the exit of the last process of a mount namespace would end the mount first.
        root, device = os.open(point, os.O_PATH), 0
        session = Session(connection.descriptor)
        faults = DiskFaults(folder.parent.name, orders, journal, session, receives_syncfs=connection.receives_syncfs)
        session.start(
            FaultyFolder(
                folder, session, journal, faults, owners, lambda one: _has_mounted(one, device, volumes=volumes)
            )
        )
        # Until the first stat, the kernel assumes that root owns the mount point. In a user namespace without a mapping
        # for root, that makes it unwritable.
        device = os.fstat(root).st_dev
        with contextlib.suppress(BrokenPipeError):
            _listen(session, faults)
    finally:
        unmount(point)
    with session.lock:
        with contextlib.suppress(PlaceError):  # healing the run restores it later
            restore(point)
            if volumes:
                shutil.rmtree(point, ignore_errors=True)
        os._exit(0)


def _listen(session: Session, faults: DiskFaults) -> None:
    print("ready", flush=True)
    for line in sys.stdin:
        try:
            with session.lock:
                reply = {"answer": _answer(faults, json.loads(line))}
        except OSError as problem:
            reply = {"error": str(problem)}
        if isinstance(lost := reply.get("answer"), Loss) and any(lost):
            time.sleep(NAMES_CACHED_S)
        print(json.dumps(reply), flush=True)


if __name__ == "__main__":
    main()
