"""A disk that stalls, is full, fails, or loses unsynced data.

Killing a process normally loses no writes, because the kernel has them. A volatile disk therefore buffers writes in the
process until their file is synced, so that a kill loses them as a power failure would. Syncs are slowed down to make
that likely. At random, none, all or a prefix of the bytes are written at the start of a sync, and the rest at its end.
A kill during a sync thus leaves nothing, everything, or a torn write.

Directory changes are never lost: a rename is durable immediately.
"""

from __future__ import annotations

import errno
import os
import time
from collections import defaultdict
from dataclasses import dataclass

from cluster.faulty.control import FORGETFUL, ControlFile, DiskMode, Order, Report
from cluster.node.file_system import Files

#: How often a blocked call checks whether it may continue.
WAIT_POLL_S = 0.01


@dataclass(frozen=True, slots=True)
class _Write:
    offset: int
    data: bytes


class FaultyFiles(Files):
    def __init__(self, control: ControlFile, node: str) -> None:
        self._control = control
        self._node = node
        self._last_order = Order()
        self._draws = self._last_order.draws(node)
        self._pending: defaultdict[int, list[_Write]] = defaultdict(list)
        self._report = Report()

    def write(self, file: int, data: bytes, offset: int) -> None:
        order = self._await_order()
        if order.mode in (DiskMode.FULL, DiskMode.ERROR):
            self._hit(order)
            raise _error(errno.ENOSPC if order.mode is DiskMode.FULL else errno.EIO)
        if order.mode in FORGETFUL:
            self._pending[file].append(_Write(offset, data))
            self._hit(order)
            return
        self._flush(file)
        super().write(file, data, offset)

    def sync(self, file: int) -> None:
        order = self._await_order()
        if order.mode is DiskMode.ERROR:
            self._hit(order)
            raise _error(errno.EIO)
        if order.mode in FORGETFUL:
            kept = sum(len(write.data) for write in self._pending[file])
            if order != self._last_order:
                self._last_order, self._draws = order, order.draws(self._node)
            early = self._draws.choice((0, self._draws.randrange(kept + 1), kept))
            self._flush(file, early)
            self._hit(order)
            order = self._delay_sync(order)
        self._flush(file)
        super().sync(file)
        if order.mode in FORGETFUL:
            self._hit(order)

    def close(self, file: int) -> None:
        self._flush(file)
        super().close(file)

    def _delay_sync(self, order: Order) -> Order:
        """Delay a sync for as long as the disk fault `order` requires. Return the disk fault in effect afterwards."""
        began = time.monotonic()
        while (left_s := order.sync_left_s(began, self._unsynced_bytes())) > 0:
            time.sleep(min(WAIT_POLL_S, left_s))
            now = self._await_order()
            if now != order and now.mode in FORGETFUL:
                self._hit(now)
            order = now
        return order

    def _await_order(self) -> Order:
        """Block while the disk is stalled, then return the currently requested disk fault."""
        order = self._control.order()
        while order.mode is DiskMode.STALL:
            self._hit(order, waiting=True)
            while (now := self._control.order()) == order:
                time.sleep(WAIT_POLL_S)
            order = now
        if self._report.waiting:
            self._report = self._report._replace(waiting=False)
            self._control.tell(self._report)
        return order

    def _hit(self, order: Order, *, waiting: bool = False) -> None:
        hits = self._report.hits + 1 if self._report.serial == order.serial else 1
        self._report = Report(order.serial, hits, self._unsynced_bytes(), waiting)
        self._control.tell(self._report)

    def _unsynced_bytes(self) -> int:
        return sum(len(write.data) for writes in self._pending.values() for write in writes)

    def _flush(self, file: int, bytes_max: int | None = None) -> None:
        """Write the file's buffered data, or only its first `bytes_max` bytes."""
        kept = self._pending.pop(file, [])
        left = sum(len(write.data) for write in kept) if bytes_max is None else bytes_max
        rest: list[_Write] = []
        for write in kept:
            now = write.data[:left]
            if now:
                super().write(file, now, write.offset)
            if len(now) < len(write.data):
                rest.append(_Write(write.offset + len(now), write.data[len(now) :]))
            left -= len(now)
        if rest:
            self._pending[file] = rest


def _error(number: int) -> OSError:
    return OSError(number, os.strerror(number))
