"""Control files in a node's directory, which inject lease-clock and disk faults without privileges or tools.

The node maps or reads them (`cluster.node.clock`, `cluster.faulty`), so they work wherever it shares the directory and
the monotonic clock with us, including local containers. A run creates only the files that it needs. Without them, a
node uses the real clock and disk.
"""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path, PurePath
from typing import NamedTuple

from cluster.errors import PlaceError
from cluster.faulty.control import ControlFile, DiskMode, Order
from cluster.node.clock import ControlledClock
from cluster.places.base import DISK_FAULTS, Capability, ClockSetting, DiskReport, usable
from cluster.systems.base import System

CLOCK_NAME, DISK_NAME = "clock", "disk"


class ControlPaths(NamedTuple):
    """A node's control files, as the node sees them. None means absent."""

    clock: Path | None
    disk: Path | None


def names(capabilities: Collection[Capability]) -> tuple[str, ...]:
    """Return the names of the control files that these capabilities need."""
    needs = {CLOCK_NAME: frozenset({Capability.TURN_LEASE_CLOCKS}), DISK_NAME: DISK_FAULTS}
    return tuple(name for name, users in needs.items() if not users.isdisjoint(capabilities))


def paths(wanted: Collection[str], seen_as: PurePath) -> ControlPaths:
    """Return the paths of the `wanted` control files as the node sees them. `seen_as` is its path to its directory."""
    clock, disk = (Path(seen_as / name) if name in wanted else None for name in (CLOCK_NAME, DISK_NAME))
    return ControlPaths(clock, disk)


class ControlFiles:
    """The control files of one run's nodes."""

    def __init__(self) -> None:
        self._wanted: frozenset[Capability] = frozenset()
        self._clocks: dict[str, ControlledClock] = {}
        self._disks: dict[str, ControlFile] = {}

    def equip(self, capabilities: Collection[Capability], system: System) -> None:
        self._wanted = usable(capabilities, system)

    def lay_out(self, node: str, home: Path, seen_as: PurePath) -> ControlPaths:
        """Create the files in the node's directory `home`, which it sees as `seen_as`. Raises OSError."""
        self.lay_out_files(node, home, names(self._wanted))
        return paths(names(self._wanted), seen_as)

    def lay_out_files(self, node: str, home: Path, wanted: Collection[str]) -> None:
        """Create the control files named in `wanted`. Raises OSError."""
        if CLOCK_NAME in wanted:
            self._clocks[node] = ControlledClock(home / CLOCK_NAME)
        if DISK_NAME in wanted:
            self._disks[node] = ControlFile(home / DISK_NAME, create=True)

    def skew_clock(self, node: str, setting: ClockSetting) -> None:
        self._clock(node).shift(setting.step_ns, setting.rate)

    def reset_clock(self, node: str) -> None:
        self._clock(node).restore()

    def break_disk(self, node: str, mode: DiskMode | None, slow_ms: int) -> None:
        disk = self._disk(node)
        disk.give(Order(disk.order().serial + 1, mode, slow_ms))

    def disk_report(self, node: str) -> DiskReport:
        disk = self._disk(node)
        report = disk.report()
        if report.serial != disk.order().serial:
            return DiskReport(waiting=report.waiting)
        return DiskReport(report.hits, report.unsynced_bytes, report.waiting)

    def close(self) -> None:
        for clock in self._clocks.values():
            clock.close()
        for disk in self._disks.values():
            disk.close()
        self._clocks.clear()
        self._disks.clear()

    def _clock(self, node: str) -> ControlledClock:
        if node not in self._clocks:
            raise PlaceError(f"cannot skew the lease clock of {node}: it was started without a clock file")
        return self._clocks[node]

    def _disk(self, node: str) -> ControlFile:
        if node not in self._disks:
            raise PlaceError(f"cannot inject disk faults on {node}: it was started without a faulty disk")
        return self._disks[node]
