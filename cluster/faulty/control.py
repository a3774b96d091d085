"""The control file through which the testbed requests disk faults and a node's disk reports their effect.

It holds two records: the requested fault (`Order`) and the disk's `Report`. Each has one writer, is written with a
single `pwrite`, and has a CRC, so that a reader that sees a partial write retries. A report refers to a request by its
serial number.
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
    STALL = "stall"  # writes block
    FULL = "full"  # ENOSPC
    ERROR = "error"  # EIO
    VOLATILE = "volatile"  # writes reach the disk only during a slow fsync, so a kill can lose them
    HELD = "held"  # like VOLATILE, but an fsync with unsynced data blocks, however late the kill comes


#: The modes in which a kill loses unsynced data.
FORGETFUL = frozenset({DiskMode.VOLATILE, DiskMode.HELD})

_ORDER = struct.Struct("<III")
_REPORT = struct.Struct("<IQQI")
_CRC = struct.Struct("<I")
_REPORT_AT = 64

_MODES: tuple[DiskMode | None, ...] = (None, *DiskMode)

#: Read retries. A concurrent write completes within microseconds.
_ATTEMPTS_MAX = 1000


class Order(NamedTuple):
    """A requested disk fault. `mode` None means healthy. `slow_ms` is the duration of a sync on a volatile disk."""

    serial: int = 0
    mode: DiskMode | None = None
    slow_ms: int = 0

    def draws(self, node: str) -> random.Random:
        """Return the random generator for this node and disk fault.

        Its seed includes `slow_ms`, which the nemesis derives from the run's seed, so it is reproducible.
        """
        return random.Random(f"{node}/{self.serial}/{self.slow_ms}")

    def sync_left_s(self, began: float, unsynced: int) -> float:
        """Return the remaining seconds of a sync that started at `began` (`time.monotonic`) with `unsynced` bytes
        pending."""
        if self.mode is DiskMode.HELD and unsynced:
            return math.inf
        return began - time.monotonic() + (self.slow_ms / 1000 if self.mode is DiskMode.VOLATILE else 0)


class Report(NamedTuple):
    """A disk's report on the fault with the number `serial`.

    `hits` counts the file system calls that the fault affected. `waiting` is whether a call is blocked now.
    """

    serial: int = 0
    hits: int = 0
    unsynced_bytes: int = 0
    waiting: bool = False


class ControlFile:
    """Reads and writes the disk-fault control file, for the testbed or the node.

    Raises OSError if it cannot open it.
    """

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
        """Return a record's fields, or zeros if it is absent or stays corrupt."""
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
