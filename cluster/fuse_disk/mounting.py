"""Mounts a FUSE file system, and returns the connection on which the kernel sends its requests.

Linux passes sync(2) and syncfs(2) on only to a FUSE file system that has a block device, which only root may mount. So
root's disk is given an empty loop device, which nothing reads and which goes with the mount.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import os
import re
import socket
import struct
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple

from cluster.places.fuse_mount import FUSE_TYPE

SUBTYPE = FUSE_TYPE.removeprefix("fuse.")
#: The first Linux release that sends FUSE_SYNCFS for a block device.
_SYNCFS_SINCE = [6, 18]
_NO_SETUID_OR_DEVICES = 0x2 | 0x4
_LOOP_CTL_GET_FREE, _LOOP_CONFIGURE, _LO_FLAGS_AUTOCLEAR = 0x4C82, 0x4C0A, 4
#: Disks that start together are offered the same free loop device.
_LOOP_TRIES_MAX = 100


class Connection(NamedTuple):
    descriptor: int
    receives_syncfs: bool = False


def mount(point: Path, name: str, *, all_users: bool) -> Connection:
    """Mount at `point`, with `name` as the source in the mount table. Raises OSError."""
    options = ",allow_other,default_permissions" * all_users
    if [int(number) for number in re.findall(r"\d+", os.uname().release)[:2]] >= _SYNCFS_SINCE:
        with contextlib.suppress(OSError):
            return Connection(_on_loop_device(point.absolute(), name, options), receives_syncfs=True)
    try:
        return Connection(_directly(point, name, "fuse", options))
    except PermissionError:
        return Connection(_through_fusermount(point, name, options))


def _directly(point: Path, name: str, kind: str, options: str) -> int:
    with open("/dev/fuse", "r+b", buffering=0) as device:
        data = f"fd={device.fileno()},rootmode=40000,user_id={os.getuid()},group_id={os.getgid()}{options}"
        names = map(os.fsencode, (name, str(point), f"{kind}.{SUBTYPE}"))
        if ctypes.CDLL(None, use_errno=True).mount(*names, ctypes.c_ulong(_NO_SETUID_OR_DEVICES), data.encode()):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        return os.dup(device.fileno())


def _on_loop_device(point: Path, name: str, options: str) -> int:
    with open("/dev/loop-control", "rb") as control, open(os.memfd_create(SUBTYPE), "r+b") as empty:
        empty.truncate(4096)
        settings = struct.pack("I56xI240x", empty.fileno(), _LO_FLAGS_AUTOCLEAR)
        for _ in range(_LOOP_TRIES_MAX):
            with open(f"/dev/loop{fcntl.ioctl(control, _LOOP_CTL_GET_FREE)}", "r+b", buffering=0) as loop:
                try:
                    fcntl.ioctl(loop, _LOOP_CONFIGURE, settings)
                except OSError as problem:
                    if problem.errno == errno.EBUSY:
                        continue
                    raise
                # The source must be a path to the device, and the mount table shows it as it was given.
                with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
                    os.symlink(loop.name, name)
                    return _directly(point, name, "fuseblk", f"{options},blksize=4096")
    raise OSError(errno.EBUSY, "no loop device is free")


def _through_fusermount(point: Path, name: str, options: str) -> int:
    ours, theirs = socket.socketpair()
    with ours, theirs:
        command = ["fusermount3", "-o", f"fsname={name},subtype={SUBTYPE}{options}", "--", str(point)]
        environment = {**os.environ, "_FUSE_COMMFD": str(theirs.fileno())}
        if subprocess.run(command, env=environment, pass_fds=[theirs.fileno()], check=False).returncode:
            raise OSError("fusermount3 failed")
        return socket.recv_fds(ours, 1, 1)[1][0]
