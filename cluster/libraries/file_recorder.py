"""Records the file operations that a client reports as its requests, and holds those that a fault is waiting for.

`cluster.libraries.runtime.file_operations` is the client's side.
"""

from __future__ import annotations

import errno
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from cluster.libraries.runtime.file_operations import INFALLIBLE, LOCKS
from cluster.wire.log import Kind, Record, WireLog
from cluster.wire.trap import Trap

#: The errors that the calls' manual pages list for a full disk, lock table or descriptor table. Others get EIO.
_ERRORS = {
    **dict.fromkeys(("write", "link", "symlink"), errno.ENOSPC),
    **dict.fromkeys(LOCKS, errno.ENOLCK),
    **dict.fromkeys(("open", "create", "list"), errno.EMFILE),
}

#: Lets the client go on, with an errno or 0.
Proceed = Callable[[int], None]


class HeldOperation:
    """A thread that waits before a file operation, or after it. It is the counterpart of `HeldMessage`."""

    #: A file operation has no timeout.
    abandoned = False

    def __init__(self, message: Record, request: Record, log: WireLog, proceed: Proceed) -> None:
        self.request = request
        self.error = _ERRORS.get(request.label.split()[0], errno.EIO) if message.can_fail else None
        self._message, self._log, self._proceed = message, log, proceed
        self._waiting = True
        self._record("held")

    def deliver(self) -> None:
        self._end("delivered", 0)

    def reject(self) -> None:
        assert self.error is not None
        self._end("rejected", self.error)

    def _end(self, kind: Kind, error: int) -> None:
        if self._waiting:
            self._waiting = False
            self._record(kind)
            self._proceed(error)

    def _record(self, kind: Kind) -> None:
        message = self._message
        self._log.add(kind, (message.client, message.node, 0), message.label, message.index, file=True)


class FileRecorder:
    """Receives one client's reports. `stops` are the labels at which the client has to wait for a possible fault."""

    def __init__(self, client: str, node: str, log: WireLog, traps: list[Trap], stops: Sequence[str]) -> None:
        self.stops = stops
        self._route, self._log, self._traps = (client, node, 0), log, traps
        self._open: dict[int, int] = {}

    def report(self, report: Mapping[str, Any], proceed: Proceed) -> None:
        number, label = report["operation"], report["label"]
        marks: dict[str, Any] = {"file": True, "age_ns": time.monotonic_ns() - report["at_ns"]}
        if report["kind"] == "request":
            record = self._log.add("request", self._route, label, can_fail=label.split()[0] not in INFALLIBLE, **marks)
            self._open[number] = record.index
        else:
            record = self._log.add("reply", self._route, label, self._open.pop(number, None), **marks)
        if not report["waits"]:
            return
        # Every trap has to count the operation, even if an earlier one catches it.
        if catching := [trap for trap in self._traps if trap.catches(record)]:
            trap = catching[0]
            assert trap.request is not None
            trap.caught.set_result(HeldOperation(record, trap.request, self._log, proceed))
        else:
            proceed(0)
