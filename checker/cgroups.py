"""Reads the CPU quotas and memory limits of this process's control groups, in version 1 and version 2.

In a CI job's container or a systemd unit, /proc describes the whole host. A limit may be set on the process's own group
or on any of its ancestors, and each applies to the use of the group that has it.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

PROCESS = Path("/proc/self")
#: A file is missing where its controller is off, and a limit of "max" is none.
_NO_VALUE = OSError, ValueError, KeyError
#: A limit's file, the file of the use, and the field of memory.stat with the page cache that is reclaimed first.
_MEMORY_FILES = (
    ("memory.max", "memory.current", "inactive_file"),
    ("memory.high", "memory.current", "inactive_file"),
    ("memory.limit_in_bytes", "memory.usage_in_bytes", "total_inactive_file"),
)


@dataclass(frozen=True, slots=True)
class Quota:
    """A group may use `cores`, and has used `used_s` CPU seconds; None if the kernel does not count them."""

    cores: float
    used_s: float | None


def cpu_quotas() -> dict[str, Quota]:
    """Return the quota of each group that has one, by the group's name."""
    accounts = dict(_groups("cpuacct"))
    quotas = {}
    for name, folder in _groups("cpu"):
        with contextlib.suppress(*_NO_VALUE):
            if (folder / "cpu.max").exists():
                quota_us, period_us = map(int, (folder / "cpu.max").read_text().split())
            else:
                quota_us, period_us = _number(folder / "cpu.cfs_quota_us"), _number(folder / "cpu.cfs_period_us")
            if quota_us > 0:
                quotas[name] = Quota(quota_us / period_us, _used_s(accounts.get(name, folder)))
    return quotas


def free_bytes() -> Iterator[int]:
    """Yield how much more memory each limit allows."""
    for _, folder in _groups("memory"):
        for limit, used, cache in _MEMORY_FILES:
            with contextlib.suppress(*_NO_VALUE):
                yield _number(folder / limit) - _number(folder / used) + _fields(folder / "memory.stat").get(cache, 0)


def _used_s(folder: Path) -> float | None:
    with contextlib.suppress(*_NO_VALUE):
        return _number(folder / "cpuacct.usage") / 1e9
    with contextlib.suppress(*_NO_VALUE):
        return _fields(folder / "cpu.stat")["usage_usec"] / 1e6
    return None


def _groups(controller: str) -> Iterator[tuple[str, Path]]:
    """Yield the name and the directory of this process's group, and of each ancestor that it can see."""
    memberships = (line.split(":", 2) for line in _lines(PROCESS / "cgroup"))
    groups = {name: PurePosixPath(path) for _, names, path in memberships for name in names.split(",")}
    hierarchy = controller if controller in groups else ""  # version 2 lists no controllers
    if (own := groups.get(hierarchy)) is None:
        return
    for root, mount_point in _mounts(hierarchy):
        for group in (own, *own.parents):
            if group.is_relative_to(root):  # a container has only its own part of the tree
                yield str(group), Path(mount_point, group.relative_to(root))


def _mounts(hierarchy: str) -> Iterator[tuple[str, str]]:
    """Yield the group at the top of each mount of a hierarchy, and the mount point; see proc_pid_mountinfo(5)."""
    for line in _lines(PROCESS / "mountinfo"):
        mount, _, source = line.partition(" - ")
        kind, *_, options = source.split()
        controllers = {"cgroup2": [""], "cgroup": options.split(",")}.get(kind, ())
        if hierarchy in controllers:
            root, mount_point = map(_unescaped, mount.split()[3:5])
            yield root, mount_point


def _unescaped(path: str) -> str:
    return re.sub(r"\\([0-7]{3})", lambda octal: chr(int(octal[1], 8)), path)


def _lines(file: Path) -> list[str]:
    try:
        return [line.decode(errors="surrogateescape") for line in file.read_bytes().split(b"\n") if line]
    except OSError:
        return []


def _number(file: Path) -> int:
    return int(file.read_text())


def _fields(file: Path) -> dict[str, int]:
    return {name: int(value) for name, value in map(str.split, _lines(file))}
