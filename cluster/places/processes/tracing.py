"""Attaches to a process with ptrace(2). It needs only the standard library.

The kernel reports a tracee's stops to every `waitpid` of the tracer's process. A child that may be traced must
be started with `cluster.places.networks.async_process`, which tells a stop from an exit.
"""

from __future__ import annotations

import ctypes
import os
import re
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

T = TypeVar("T")

#: From linux/ptrace.h.
DETACH, SEIZE, INTERRUPT = 17, 0x4206, 0x4207

#: A thread exits within microseconds once it gets the CPU.
RELEASE_BUDGET_S = 2.0
RELEASE_POLL_S = 0.0002


def ptrace(request: int, thread: int, data: int = 0) -> None:
    """Make a request that takes no address. Raises OSError."""
    call = ctypes.CDLL(None, use_errno=True).ptrace
    call.argtypes = [ctypes.c_long] * 4
    if call(request, thread, 0, data) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def as_tracer(pid: int, work: Callable[[], T]) -> T:
    """Return the result of `work`, called by a tracer of the process, which stays running or paused. Raises OSError.

    PTRACE_DETACH needs the tracee to stop, which interrupts its system calls, and never happens in a frozen container.
    So the tracer is a thread of its own, whose exit detaches it.
    """
    attached = threading.Event()

    def attach_and_work() -> T:
        ptrace(SEIZE, pid)
        attached.set()
        return work()

    was_paused = _status(pid, "State") == "T"
    with ThreadPoolExecutor(1) as thread:
        done = thread.submit(attach_and_work)
    deadline = time.monotonic() + RELEASE_BUDGET_S
    while attached.is_set() and not _is_released(pid, was_paused) and time.monotonic() < deadline:
        time.sleep(RELEASE_POLL_S)
    return done.result()


def tracer_of(pid: int) -> int:
    """Return the ID of the thread that traces the process, or 0."""
    return int(_status(pid, "TracerPid") or 0)


def _is_released(pid: int, was_paused: bool) -> bool:
    if tracer_of(pid):
        return False
    # A paused process is woken to return to its stop, and would be taken for a running one meanwhile.
    return not was_paused or _status(pid, "State") not in ("R", "t")


def _status(pid: int, field: str) -> str:
    """Return the first word of a field in /proc/PID/status; "" if the process has exited."""
    try:
        with open(f"/proc/{pid}/status", errors="replace") as status:
            found = re.search(rf"(?m)^{field}:\s*(\S+)", status.read())
    except OSError:
        return ""
    return found[1] if found else ""
