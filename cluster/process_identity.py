"""Identifies a process by pid and start time, because pids are reused.

On Linux the start time is in ticks since boot, which wall-clock changes do not affect. A wall-clock start time would
change with them, because it is derived from the current estimate of the boot time.
"""

from __future__ import annotations

import sys
from functools import cache
from pathlib import Path

import psutil

#: Older releases stored the wall-clock start time as a plain number, which is compared with this tolerance.
TIME_OF_DAY_TOLERANCE_S = 1.0


@cache
def _boot() -> str:
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def start_of(pid: int) -> str:
    """Return an identifier of the process's start time, without spaces. Raises psutil.Error."""
    if not sys.platform.startswith("linux"):
        return repr(psutil.Process(pid).create_time())
    try:
        with open(f"/proc/{pid}/stat", "rb", buffering=0) as stat:
            return f"{int(stat.read().rpartition(b')')[2].split()[19])}@{_boot()}"
    except OSError as problem:
        raise psutil.NoSuchProcess(pid, msg=str(problem)) from problem


def is_start(text: str) -> bool:
    """Return whether `text` is a valid result of `start_of` in any release."""
    ticks, at, boot = text.partition("@")
    if at:
        return ticks.isdecimal() and bool(boot)
    try:
        return float(text) >= 0
    except ValueError:
        return False


def identify(pid: int, start: str) -> psutil.Process | None:
    """Return process `pid` if its start time matches, else None."""
    try:
        process = psutil.Process(pid)
        if "@" in start or not sys.platform.startswith("linux"):
            return process if start_of(pid) == start else None
        return process if abs(process.create_time() - float(start)) <= TIME_OF_DAY_TOLERANCE_S else None
    except psutil.Error:
        return None
