"""Asks Linux for short time slices, so that processes which mostly wait get a CPU as soon as they wake.

On a busy machine, a process that wakes waits for the running one to finish its slice, which takes milliseconds. A lock
call wakes the proxy, the server and the client in turn, so it is slow, and a server that is woken a hundred times a
second counts as starved. Since Linux 6.12, the process with the shorter slice goes first. Its share of CPU time stays
the same, so this needs no privileges. Older kernels ignore the request.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import platform
import struct
import sys
from collections.abc import Iterator

#: Below the default, which is at least 0.7 ms. Much shorter slices cost CPU time in context switches.
SLICE_NS = 600_000

_SYS_SCHED_SETATTR = {"x86_64": 314, "aarch64": 274}
_SCHED_FLAG_KEEP_POLICY = 8
#: struct sched_attr: size, policy, flags, nice, priority, runtime, deadline, period.
_SCHED_ATTR = struct.Struct("IIQiIQQQ")


@contextlib.contextmanager
def shortened() -> Iterator[None]:
    """Shorten the slices of this thread inside the block. The threads and processes that it starts inherit that."""
    _request(SLICE_NS)
    try:
        yield
    finally:
        _request(0)


def _request(slice_ns: int) -> None:
    """Set this thread's slice; 0 is the default. A refusal, as under a real-time policy, changes nothing."""
    if sys.platform == "linux" and (call := _SYS_SCHED_SETATTR.get(platform.machine())):
        nice = os.getpriority(os.PRIO_PROCESS, 0)
        attributes = _SCHED_ATTR.pack(_SCHED_ATTR.size, 0, _SCHED_FLAG_KEEP_POLICY, nice, 0, slice_ns, 0, 0)
        ctypes.CDLL(None).syscall(call, 0, attributes, 0)
