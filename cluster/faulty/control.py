"""The file by which a testbed and a node's disk talk: what the disk is to do, and what came of it.

Two records, each written by one side alone with a single `pwrite`, each with a CRC, so that a reader that catches one
half-way looks again. The order carries a serial number, and the report the number of the order that it is about.
"""

from __future__ import annotations

import math
import os
import random
import struct
import time
import zlib
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple


class DiskMode(StrEnum):
    STALL = "stall"  # writes wait
    FULL = "full"  # ENOSPC
    ERROR = "error"  # EIO
    VOLATILE = "volatile"  # what was written reaches the disk slowly, with the fsync, so that a kill loses it
    HELD = "held"  # the same, and no fsync ends that has something left to bring there, however long a kill takes


#: A kill loses what was not synced.
FORGETFUL = frozenset({DiskMode.VOLATILE, DiskMode.HELD})

_ORDER = struct.Struct("<III")
_REPORT = struct.Struct("<IQQI")
_CRC = struct.Struct("<I")
_REPORT_AT = 64

_MODES: tuple[DiskMode | None, ...] = (None, *DiskMode)

#: A record that is being replaced is whole again within microseconds.
_ATTEMPTS_MAX = 1000


class Order(NamedTuple):
    """`mode` None: work. `slow_ms`: how long a sync takes while the disk is volatile."""

    serial: int = 0
    mode: DiskMode | None = None
    slow_ms: int = 0

    def draws(self, node: str) -> random.Random:
        """For what chance decides on the node's disk under this order. The nemesis has drawn `slow_ms` from the run's
        seed, so all of it comes from there, and the same again ends the same."""
        return random.Random(f"{node}/{self.serial}/{self.slow_ms}")

    def sync_left_s(self, began: float, unsynced: int) -> float:
        """How long a sync that began then, by `time.monotonic`, is still to last, with so many bytes not on disk."""
        if self.mode is DiskMode.HELD and unsynced:
            return math.inf
        return began - time.monotonic() + (self.slow_ms / 1000 if self.mode is DiskMode.VOLATILE else 0)


class Report(NamedTuple):
    """About order `serial`: the calls that met it, the bytes that were written and not synced, and whether a call is
    being kept waiting."""

    serial: int = 0
    hits: int = 0
    unsynced_bytes: int = 0
    waiting: bool = False


class ControlFile:
    """Either side's view. Raises OSError when the file can't be opened."""

    def __init__(self, path: Path, *, create: bool = False) -> None:
        self._file = os.open(path, os.O_RDWR | os.O_CLOEXEC | (os.O_CREAT if create else 0), 0o644)

    def order(self) -> Order:
        serial, mode, slow_ms = self._read(_ORDER, 0)
        return Order(serial, _MODES[mode], slow_ms)

    def give(self, order: Order) -> None:
        self._write(_ORDER.pack(order.serial, _MODES.index(order.mode), order.slow_ms), 0)

    def report(self) -> Report:
        serial, hits, unsynced_bytes, waiting = self._read(_REPORT, _REPORT_AT)
        return Report(serial, hits, unsynced_bytes, bool(waiting))

    def tell(self, report: Report) -> None:
        self._write(_REPORT.pack(*report), _REPORT_AT)

    def close(self) -> None:
        os.close(self._file)

    def _read(self, layout: struct.Struct, offset: int) -> tuple[int, ...]:
        """Zeros, if there is no record yet or it stays broken."""
        for _ in range(_ATTEMPTS_MAX):
            record = os.pread(self._file, layout.size + _CRC.size, offset)
            body = record[: layout.size]
            if not record.strip(b"\0"):
                break
            if _CRC.pack(zlib.crc32(body)) == record[layout.size :]:
                return layout.unpack(body)
        return (0,) * len(layout.unpack(bytes(layout.size)))

    def _write(self, body: bytes, offset: int) -> None:
        os.pwrite(self._file, body + _CRC.pack(zlib.crc32(body)), offset)
