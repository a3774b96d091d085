"""Finds and removes the leftovers of runs, for all places.

A run cleans up after itself unless its harness is killed. It may then leave marked resources: Docker containers and
networks; local processes, if the reaper was killed too; and processes, rules and a directory on SSH hosts, which are
recorded locally.
"""

from __future__ import annotations

import contextlib
import functools
import os
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import psutil

from cluster.errors import PlaceError
from cluster.places import fuse_mount
from cluster.places.ownership_markers import FOLDER_VARIABLE, HARNESS_VARIABLE, Harness
from cluster.places.ssh import cleanup_records
from cluster.places.ssh.host_config import Host
from cluster.plurals import counted

#: SIGKILL acts within milliseconds, unless the process is in an uninterruptible system call.
KILL_BUDGET_S = 5.0


@dataclass(frozen=True, slots=True)
class Leftover:
    """One run's resources at one place. `remove` returns errors from saving logs, and raises PlaceError if anything
    remains."""

    place: str
    what: str
    harness: Harness | None
    folder: Path | None
    remove: Callable[[], list[str]] = field(compare=False)

    def alive(self) -> bool | None:
        """Return whether the harness is alive, or None if that cannot be determined from here."""
        return None if self.harness is None else self.harness.alive()

    def describe(self) -> str:
        return f"{self.what} of {self.folder or 'an unknown run'}"


def find(folder: Path | None = None) -> tuple[list[Leftover], str | None]:
    """Return the resources of all runs, including live ones, and any error from querying Docker.

    Resources on SSH hosts are found from local records: those of this user's runs, and that in the run directory
    `folder`.
    """
    found = [*_processes(), *_mounts(), *map(_on_hosts, cleanup_records.find(folder))]
    try:
        found += _containers()
    except PlaceError as problem:
        return found, str(problem)
    return found, None


def _processes() -> list[Leftover]:
    groups: dict[tuple[str, str], list[psutil.Process]] = {}
    own = os.getpid()
    for process in psutil.process_iter():
        # Other users' processes are unreadable, and are not ours.
        with contextlib.suppress(psutil.Error, OSError):
            environment = process.environ()
            harness = environment.get(HARNESS_VARIABLE)
            if harness is not None and process.pid != own and process.status() != psutil.STATUS_ZOMBIE:
                groups.setdefault((environment.get(FOLDER_VARIABLE, ""), harness), []).append(process)
    return [
        Leftover(
            "local",
            f"{len(processes)} {'process' if len(processes) == 1 else 'processes'}",
            Harness.parse(harness),
            Path(folder) if folder else None,
            functools.partial(_kill, processes),
        )
        for (folder, harness), processes in groups.items()
    ]


def _mounts() -> list[Leftover]:
    """Return the FUSE mounts by run. `_processes` misses those whose process has died."""
    groups: dict[tuple[Path, Harness | None], list[Path]] = {}
    for mounted in fuse_mount.mounts():
        groups.setdefault((mounted.run, mounted.harness), []).append(mounted.point)
    return [
        Leftover("local", counted(len(points), "mount"), harness, folder, functools.partial(_unmount, points))
        for (folder, harness), points in groups.items()
    ]


def _unmount(points: list[Path]) -> list[str]:
    for point in points:
        fuse_mount.restore(point)
    return []


def _kill(processes: list[psutil.Process]) -> list[str]:
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.kill()
    deadline = time.monotonic() + KILL_BUDGET_S
    while alive := [process for process in processes if _lives(process)]:
        if time.monotonic() > deadline:
            numbers = ", ".join(str(process.pid) for process in alive)
            raise PlaceError(f"these processes were still alive {KILL_BUDGET_S:g} s after SIGKILL: {numbers}")
        time.sleep(0.02)
    return []


def _lives(process: psutil.Process) -> bool:
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def _on_hosts(left: cleanup_records.RunResources) -> Leftover:
    return Leftover("ssh", left.what, left.harness, left.folder, functools.partial(cleanup_records.remove, left))


def find_on(hosts: Sequence[Host]) -> tuple[list[Leftover], list[str]]:
    """Return all runs' resources on these hosts, whoever started them, and the errors from querying hosts."""
    found, problems = cleanup_records.left_on(hosts)
    return [_on_hosts(left) for left in found], problems


def _containers() -> list[Leftover]:
    try:
        from cluster.places.docker import engine as docker_engine
    except ImportError as problem:
        raise PlaceError(f"the Docker SDK for Python is missing: {problem}") from problem
    client = docker_engine.connect()

    def removal(left: docker_engine.RunResources) -> Callable[[], list[str]]:
        def remove() -> list[str]:
            problems = []
            if left.folder is not None and left.folder.is_dir():
                problems = docker_engine.collect_logs(left, left.folder)
            docker_engine.remove(client, left.run)
            return problems

        return remove

    return [
        Leftover("docker", left.what, left.harness, left.folder, removal(left))
        for left in docker_engine.resources(client)
    ]
