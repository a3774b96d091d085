"""A node clock that can be skewed from outside, for testing clock faults.

In production a node uses `time.monotonic_ns`. With `--clock-file` it takes its offset and rate from that file. The
testbed writes the file. The node maps it into memory and checks it on every reading, which costs half a microsecond and
needs no signal or system call.

The file holds one record: the machine's monotonic time when it was written (the anchor), this clock's reading at that
time, its rate since, and a CRC. One `pwrite` replaces it. A reader that sees a partial write gets a bad CRC and
retries.

The clock is monotonic, because a reader never returns less than its last reading. A backward step therefore freezes the
clock until time catches up. A forward step is permanent, since undoing it would be a backward step.

The anchor is CLOCK_MONOTONIC, which all processes on a machine share, including those in containers.
"""

from __future__ import annotations

import mmap
import os
import struct
import time
import zlib
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

_BODY = struct.Struct("<qqd")
_CRC = struct.Struct("<I")
RECORD_BYTES = _BODY.size + _CRC.size


class ClockFileError(Exception):
    """The clock file is missing or unusable."""


class ClockState(NamedTuple):
    """The contents of a clock file: the clock read `says_ns` at machine time `anchor_ns`, and runs at `rate`."""

    anchor_ns: int
    says_ns: int
    rate: float

    def at(self, real_ns: int) -> int:
        since_ns = real_ns - self.anchor_ns
        return self.says_ns + (since_ns if self.rate == 1.0 else int(since_ns * self.rate))

    def pack(self) -> bytes:
        body = _BODY.pack(*self)
        return body + _CRC.pack(zlib.crc32(body))

    @classmethod
    def unpack(cls, record: bytes) -> ClockState | None:
        """Decode a record. Return None if it is invalid or partly written."""
        body = record[: _BODY.size]
        if len(record) != RECORD_BYTES or _CRC.pack(zlib.crc32(body)) != record[_BODY.size :]:
            return None
        return cls(*_BODY.unpack(body))


class FileClock:
    """Reads a clock file; calling it returns the time in ns. Raises ClockFileError if the file is unusable."""

    def __init__(self, path: Path, real: Callable[[], int] = time.monotonic_ns) -> None:
        self._real = real
        try:
            with path.open("rb") as file:
                self._map = mmap.mmap(file.fileno(), RECORD_BYTES, prot=mmap.PROT_READ)
        except (OSError, ValueError) as problem:
            raise ClockFileError(
                f"clock file {path}: {problem}; the testbed must create it before the node starts"
            ) from problem
        self._record = b""
        self._setting = ClockState(0, 0, 1.0)
        self._last_ns = 0

    def __call__(self) -> int:
        record = self._map[:RECORD_BYTES]
        if record != self._record:
            self._read(record)
        self._last_ns = max(self._last_ns, self._setting.at(self._real()))
        return self._last_ns

    def _read(self, record: bytes) -> None:
        # Replacing takes a microsecond; a file that stays broken leaves the clock as it was.
        for _ in range(1000):
            setting = ClockState.unpack(record)
            if setting is not None:
                self._record, self._setting = record, setting
                return
            record = self._map[:RECORD_BYTES]


class ControlledClock:
    """Creates and updates a clock file. The clock starts without skew."""

    def __init__(self, path: Path, real: Callable[[], int] = time.monotonic_ns) -> None:
        self._real = real
        now = real()
        self.setting = ClockState(now, now, 1.0)
        self._high_ns = now  # the highest reading so far
        self._file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
        os.pwrite(self._file, self.setting.pack(), 0)

    def read(self) -> int:
        """Return the current reading in ns, ignoring the freeze that follows a backward step."""
        return self.setting.at(self._real())

    def shift(self, step_ns: int, rate: float) -> None:
        """Shift the clock by `step_ns` and run it at `rate` from now on."""
        now = self._real()
        reading = self.setting.at(now)
        self._high_ns = max(self._high_ns, reading)
        self._set(ClockState(now, reading + step_ns, rate))

    def restore(self) -> None:
        """Restore the normal rate, and end the freeze that follows a backward step."""
        now = self._real()
        self._set(ClockState(now, max(self._high_ns, self.setting.at(now)), 1.0))

    says, turn, right = read, shift, restore  # their released names

    def _set(self, setting: ClockState) -> None:
        self.setting = setting
        os.pwrite(self._file, setting.pack(), 0)

    def close(self) -> None:
        os.close(self._file)


# Released names, which users' modules may import.
Setting = ClockState
