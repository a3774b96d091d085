"""Finds and signals a client's process tree. Clients adopt their orphaned descendants, so daemons are included."""

from __future__ import annotations

import contextlib
import os
import platform
import signal
from collections.abc import Iterable

import psutil

#: System call numbers.
_READ, _WAIT4 = {"x86_64": ("0", "61"), "aarch64": ("63", "260")}.get(platform.machine(), ("", ""))
#: The position of cminflt in /proc/PID/stat, counted from the state.
_CHILD_PAGE_FAULTS = 8
_SHELLS = ("sh", "dash", "bash", "zsh", "ksh", "busybox")
LISTS_CHILDREN = os.path.exists("/proc/thread-self/children")


def members(root: int) -> list[int]:
    """Return the PIDs of the tree, parents first."""
    found = [root]
    for pid in found:
        found.extend(children(pid))
    return found


def stop(root: int) -> list[int]:
    """Send SIGSTOP to the tree, including processes that appear meanwhile, and return their PIDs."""
    stopped, new = [], [root]
    while new:
        send(new, signal.SIGSTOP)
        stopped += new
        new = [pid for pid in members(root) if pid not in stopped]
    return stopped


def send(pids: Iterable[int], number: signal.Signals) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.kill(pid, number)


def running(root: int) -> list[int]:
    """Return the PIDs in the process tree of `root` that are running or sleeping, and so have not been stopped.

    Uninterruptible sleep counts as stopped, because a parent stays in it while `vfork` waits for a stopped child.
    """
    found = []
    for pid in members(root):
        with contextlib.suppress(psutil.Error):
            if psutil.Process(pid).status() in (psutil.STATUS_RUNNING, psutil.STATUS_SLEEPING):
                found.append(pid)
    return found


def reading_input(root: int, inode: int) -> list[bool]:
    """Return one flag per thread in the process tree of `root`: whether it is blocked reading standard input.

    Standard input must be the pipe with this `inode`. Threads that wait for a child process, as a shell does, are
    omitted.
    """
    found = []
    for pid in members(root):
        with contextlib.suppress(OSError):
            has_pipe = os.readlink(f"/proc/{pid}/fd/0") == f"pipe:[{inode}]"
            calls = [call.split() for call in thread_files(pid, "syscall").values()]
            found += [has_pipe and call[:2] == [_READ, "0x0"] for call in calls if call[:1] != [_WAIT4]]
    return found


def child_activity(pids: Iterable[int]) -> dict[int, str]:
    """Return a value that changes whenever the tree starts a process, even one that has exited since."""
    activity = {}
    for pid in pids:
        with contextlib.suppress(OSError):
            activity[pid] = _read(f"/proc/{pid}/stat").rpartition(")")[2].split()[_CHILD_PAGE_FAULTS]
    return activity


def only_shells(pids: Iterable[int]) -> bool:
    return all(os.path.basename(os.path.realpath(f"/proc/{pid}/exe")) in _SHELLS for pid in pids)


def children(pid: int, threads: Iterable[int] = ()) -> list[int]:
    """Return the PIDs of a process's children; with `threads`, at least those of these threads."""
    if LISTS_CHILDREN:  # psutil would scan every process of the machine
        return [int(child) for listed in thread_files(pid, "children", threads).values() for child in listed.split()]
    with contextlib.suppress(psutil.Error):
        return [child.pid for child in psutil.Process(pid).children()]
    return []


def thread_files(pid: int, name: str, threads: Iterable[int] = ()) -> dict[int, str]:
    """Return the content of the file `name` in /proc for these `threads`, or all, by thread ID."""
    found = {}
    with contextlib.suppress(OSError):
        for thread in threads or map(int, os.listdir(f"/proc/{pid}/task")):
            with contextlib.suppress(OSError):
                found[thread] = _read(f"/proc/{pid}/task/{thread}/{name}")
    return found


def _read(path: str) -> str:
    """Return a small file's content, with half the system calls of a file object."""
    descriptor, content = os.open(path, os.O_RDONLY), b""
    try:
        while piece := os.read(descriptor, 4096):
            content += piece
    finally:
        os.close(descriptor)
    return content.decode(errors="replace")
