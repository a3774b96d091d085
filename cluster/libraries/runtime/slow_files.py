"""Delays the file system changes that a call makes, as a slow network file system does.

A file lock sends no requests that a proxy could delay, and its races last microseconds. Python reports each change to
audit hooks just before it is made, which is where a check becomes stale.
"""

from __future__ import annotations

import contextlib
import os
import sys
import threading
import time
from typing import Any, Iterator

from .file_operations import LOCKS, fcntl_call

_CHANGES = frozenset(
    ("os.remove", "os.rename", "os.link", "os.symlink", "os.mkdir", "os.rmdir", "os.truncate", "os.utime")
) | {"fcntl.flock", "fcntl.lockf"}

_call = threading.local()
_hooked = threading.Event()


@contextlib.contextmanager
def delayed(seconds: float) -> Iterator[None]:
    """Sleep for `seconds` before each change that this thread makes within the block."""
    if seconds and not _hooked.is_set():  # a hook cannot be removed, and slows every call down a little
        _hooked.set()
        sys.addaudithook(_delay)
    _call.delay_s = seconds
    try:
        yield
    finally:
        _call.delay_s = 0


def _delay(event: str, arguments: tuple[Any, ...]) -> None:
    locks = event == "fcntl.fcntl" and fcntl_call(*arguments[1:]) in (*LOCKS, "unlock")
    if locks or event in _CHANGES or (event == "open" and arguments[2] & (os.O_WRONLY | os.O_RDWR | os.O_CREAT)):
        time.sleep(getattr(_call, "delay_s", 0))
