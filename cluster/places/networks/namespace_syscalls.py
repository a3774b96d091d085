"""System calls for creating and entering Linux namespaces.

Namespaces are per thread, and child processes inherit them.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
from collections.abc import Iterator
from enum import IntFlag
from functools import cache
from pathlib import Path


class Kind(IntFlag):
    """The kernel's CLONE_* flags."""

    FILES = 0x0000_0200  # working directory and root, which threads share; needed to change mounts
    MOUNTS = 0x0002_0000
    NAME = 0x0400_0000
    USERS = 0x1000_0000  # affects the whole process, which must be single-threaded
    PROCESSES = 0x2000_0000  # affects only children, not the calling thread
    NETWORK = 0x4000_0000


#: The capabilities(7) needed to mount a file system and write its backing files.
_CAP_DAC_OVERRIDE, _CAP_SYS_ADMIN = 1, 21
_PR_CAP_AMBIENT, _PR_CAP_AMBIENT_RAISE, _PR_CAP_AMBIENT_CLEAR_ALL = 47, 2, 4
_PR_SET_PDEATHSIG = 1
_CAPABILITIES_V3 = 0x2008_0522
#: The same on all architectures.
_SYS_PIDFD_OPEN = 434


def leave(kinds: Kind) -> None:
    """Move this thread into a new Linux namespace of each of the `kinds`, with unshare(2). Raises OSError."""
    _call("unshare", kinds.value)


def enter(file: int, kind: Kind) -> None:
    """Move this thread into the namespace that the descriptor refers to. Raises OSError."""
    _call("setns", file, kind.value)


def network() -> int:
    """Open this thread's network namespace, which lasts while the descriptor is open. Raises OSError."""
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)


def unshare_user_namespace() -> None:
    """Move this single-threaded process into a new user namespace, keeping its uid. It and its children get all
    capabilities there. Raises OSError."""
    user, group = os.geteuid(), os.getegid()
    leave(Kind.USERS)
    for file, text in (("setgroups", "deny"), ("uid_map", f"{user} {user} 1"), ("gid_map", f"{group} {group} 1")):
        Path("/proc/self", file).write_text(text)
    header, sets = (ctypes.c_uint32 * 2)(_CAPABILITIES_V3, 0), (ctypes.c_uint32 * 6)()
    _call("capget", header, sets)
    # The layout is effective, permitted, inheritable for the first 32 capabilities, then for the rest.
    sets[2], sets[5] = sets[1], sets[4]
    _call("capset", header, sets)
    permitted = sets[1] | sets[4] << 32
    for right in range(permitted.bit_length()):
        _call("prctl", _PR_CAP_AMBIENT, _PR_CAP_AMBIENT_RAISE, right, 0, 0)


def die_with_parent(parent: int) -> None:
    """Have the kernel kill this process when its parent ends, in whatever way. Raises OSError."""
    _call("prctl", _PR_SET_PDEATHSIG, signal.SIGKILL.value, 0, 0, 0)
    if os.getppid() != parent:  # the parent has already exited
        os.kill(os.getpid(), signal.SIGKILL)


def clear_ambient_capabilities() -> None:
    """Clear the ambient capabilities, so that this thread's future children are unprivileged unless they run as root.
    Raises OSError."""
    _call("prctl", _PR_CAP_AMBIENT, _PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0)


@contextlib.contextmanager
def mount_capabilities() -> Iterator[None]:
    """Allow child processes to mount file systems, if this thread starts them inside the block. Raises OSError."""
    if os.geteuid() != 0:
        for right in (_CAP_DAC_OVERRIDE, _CAP_SYS_ADMIN):
            _call("prctl", _PR_CAP_AMBIENT, _PR_CAP_AMBIENT_RAISE, right, 0, 0)
    try:
        yield
    finally:
        clear_ambient_capabilities()


def pidfd_open(pid: int) -> int:
    """Do what `os.pidfd_open` does, which Pythons built against old kernel headers (conda-forge's, uv's) lack."""
    return _call("syscall", _SYS_PIDFD_OPEN, pid, 0)


@cache
def _libc() -> ctypes.CDLL:
    return ctypes.CDLL(None, use_errno=True)


def _call(name: str, *arguments: int | ctypes.Array[ctypes.c_uint32]) -> int:
    result: int = getattr(_libc(), name)(*arguments)
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{name}: {os.strerror(number)}")
    return result
