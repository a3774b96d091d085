"""Ownership markers, which tie containers, networks and processes to a run and its harness.

Resources outlive a killed harness. Each is therefore marked at creation, so that another process can distinguish
leftovers from resources in use. A harness is identified by its machine, pid and start time, because pids are reused.
Its liveness cannot be checked from another machine or PID namespace.
"""

from __future__ import annotations

import os
import platform
from dataclasses import dataclass
from pathlib import Path

import psutil

from cluster.process_identity import identify, is_start, start_of

#: Environment variables that mark each local process of a place with its run directory and its harness.
FOLDER_VARIABLE = "FENCEPOST_FOLDER"
HARNESS_VARIABLE = "FENCEPOST_HARNESS"


@dataclass(frozen=True, slots=True)
class Harness:
    """The identity of a harness process. `started` comes from `identity.start_of`."""

    machine: str
    pid: int
    started: str

    def __str__(self) -> str:
        return f"{self.pid} {self.started} {self.machine}"

    @staticmethod
    def parse(text: str) -> Harness | None:
        """Parse text produced by `str(harness)`. Return None if it is invalid."""
        pid, _, rest = text.partition(" ")
        started, _, machine = rest.partition(" ")
        return Harness(machine, int(pid), started) if pid.isdecimal() and is_start(started) else None

    @staticmethod
    def this() -> Harness:
        return Harness(_machine(), os.getpid(), start_of(os.getpid()))

    def alive(self) -> bool | None:
        """Return whether the harness is alive, or None if that cannot be determined from here."""
        if self.machine != _machine():
            return None
        process = identify(self.pid, self.started)
        try:
            # A killed harness may not have been reaped yet.
            return process is not None and process.status() != psutil.STATUS_ZOMBIE
        except psutil.NoSuchProcess:
            return False


def environment(folder: Path) -> dict[str, str]:
    """Return the environment variables that mark a process as belonging to this harness and run."""
    return {FOLDER_VARIABLE: str(folder), HARNESS_VARIABLE: str(Harness.this())}


def _machine() -> str:
    """Return an identifier of this machine and PID namespace."""
    try:
        pids = os.readlink("/proc/self/ns/pid")
    except OSError:
        pids = "pid"
    return f"{platform.node()} {pids}"
