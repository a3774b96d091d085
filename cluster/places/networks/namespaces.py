"""The system calls by which a thread leaves the machine's namespaces for others, or comes back.

On Linux a thread that asks for them has namespaces of its own, and what it starts is in the same.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
from collections.abc import Iterator
from enum import IntFlag
from pathlib import Path


class Kind(IntFlag):
    """What is the thread's own; the values are the kernel's."""

    FILES = 0x0000_0200  # working directory and root, which threads share; needed to change mounts
    MOUNTS = 0x0002_0000
    NAME = 0x0400_0000
    USERS = 0x1000_0000  # of the whole process, which must have a single thread
    PROCESSES = 0x2000_0000  # of what it starts; it stays where it is itself
    NETWORK = 0x4000_0000


#: By number, as in capabilities(7): what it takes to mount a file system and to write the files below it.
_CAP_DAC_OVERRIDE, _CAP_SYS_ADMIN = 1, 21
_PR_CAP_AMBIENT, _PR_CAP_AMBIENT_RAISE, _PR_CAP_AMBIENT_CLEAR_ALL = 47, 2, 4
_PR_SET_PDEATHSIG = 1
_CAPABILITIES_V3 = 0x2008_0522
#: The same on all architectures.
_SYS_PIDFD_OPEN = 434


def leave(kinds: Kind) -> None:
    """Give this thread new namespaces. Raises OSError."""
    _call("unshare", kinds.value)


def enter(file: int, kind: Kind) -> None:
    """Have this thread in the namespace that the file stands for. Raises OSError."""
    _call("setns", file, kind.value)


def network() -> int:
    """A file that stands for the network of this thread, which lasts as long as the file is open. Raises OSError."""
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)


def leave_users() -> None:
    """Give this process, which must have a single thread, a user namespace where it has all rights and the user keeps
    his own number; what it starts has them too. Raises OSError."""
    user, group = os.geteuid(), os.getegid()
    leave(Kind.USERS)
    for file, text in (("setgroups", "deny"), ("uid_map", f"{user} {user} 1"), ("gid_map", f"{group} {group} 1")):
        Path("/proc/self", file).write_text(text)
    header, sets = (ctypes.c_uint32 * 2)(_CAPABILITIES_V3, 0), (ctypes.c_uint32 * 6)()
    _call("capget", header, sets)
    # Effective, permitted, inheritable: for the first 32 rights, then for the others.
    sets[2], sets[5] = sets[1], sets[4]
    _call("capset", header, sets)
    permitted = sets[1] | sets[4] << 32
    for right in range(permitted.bit_length()):
        _call("prctl", _PR_CAP_AMBIENT, _PR_CAP_AMBIENT_RAISE, right, 0, 0)


def end_with(parent: int) -> None:
    """Have the kernel kill this process when its parent ends, in whatever way. Raises OSError."""
    _call("prctl", _PR_SET_PDEATHSIG, signal.SIGKILL.value, 0, 0, 0)
    if os.getppid() != parent:  # it was faster
        os.kill(os.getpid(), signal.SIGKILL)


def hand_on_no_rights() -> None:
    """What this thread starts from now on has none of the rights that a user has in namespaces of his own; root's
    processes keep theirs. Raises OSError."""
    _call("prctl", _PR_CAP_AMBIENT, _PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0)


@contextlib.contextmanager
def rights_handed_on() -> Iterator[None]:
    """What this thread starts in here may mount file systems. Raises OSError."""
    if os.geteuid() != 0:
        for right in (_CAP_DAC_OVERRIDE, _CAP_SYS_ADMIN):
            _call("prctl", _PR_CAP_AMBIENT, _PR_CAP_AMBIENT_RAISE, right, 0, 0)
    try:
        yield
    finally:
        hand_on_no_rights()


def pidfd_open(pid: int) -> int:
    """Do what `os.pidfd_open` does, which Pythons built against old kernel headers (conda-forge's, uv's) lack."""
    return _call("syscall", _SYS_PIDFD_OPEN, pid, 0)


def _call(name: str, *arguments: int | ctypes.Array[ctypes.c_uint32]) -> int:
    result: int = getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments)
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{name}: {os.strerror(number)}")
    return result
