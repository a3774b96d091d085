"""The disk thread, which implements group commit.

Batches that arrive during one fsync are written together with the next. Messages that depend on a batch are sent only
afterwards, in the original order.
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from cluster.node.messages import Batch
from cluster.node.protocol import PeerMessage
from cluster.node.storage import Storage


class WriteRequest(NamedTuple):
    """One unit of work for the disk thread: a batch to write, and the messages to send once it is durable.

    The batch is None if the messages only have to wait for earlier writes.
    """

    batch: Batch | None
    sends: list[tuple[str, PeerMessage]]


class DiskThread:
    """Writes batches in a thread and calls `done` in the event loop once they are durable. On a disk error it calls
    `failed` once; the disk's contents are then unknown, so the node must stop."""

    def __init__(
        self, storage: Storage, done: Callable[[list[WriteRequest]], None], failed: Callable[[OSError], None]
    ) -> None:
        self._storage, self._done, self._failed = storage, done, failed
        self._loop = asyncio.get_running_loop()
        self._waiting: deque[WriteRequest] = deque()
        self._wake = threading.Condition()
        self._closing = False
        self.fsyncs = 0
        self.fsync_seconds = 0.0
        self._thread = threading.Thread(target=self._run, name="disk", daemon=True)
        self._thread.start()

    def put(self, item: WriteRequest) -> None:
        with self._wake:
            self._waiting.append(item)
            self._wake.notify()

    def close(self) -> None:
        """Write the pending batches and stop the thread."""
        with self._wake:
            self._closing = True
            self._wake.notify()
        self._thread.join()

    def _run(self) -> None:
        while True:
            with self._wake:
                while not self._waiting and not self._closing:
                    self._wake.wait()
                items = list(self._waiting)
                self._waiting.clear()
            if not items:
                return
            batches = [item.batch for item in items if item.batch is not None]
            try:
                if batches:
                    started = time.perf_counter()
                    self._storage.write(batches)
                    self.fsyncs += 1
                    self.fsync_seconds += time.perf_counter() - started
            except OSError as error:
                self._loop.call_soon_threadsafe(self._failed, error)
                return
            self._loop.call_soon_threadsafe(self._done, items)
