"""The wire log of a run, `wire.jsonl`: one line per message, on the clock of the history."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from pathlib import Path
from typing import Any, BinaryIO, Literal

import msgspec

from cluster.wire.incidental_requests import INCIDENTAL

#: About 10 MB. A final `truncated` record marks a log that reached it.
RECORDS_MAX = 100_000

Kind = Literal["request", "reply", "held", "delivered", "dropped", "rejected", "truncated"]


class Record(msgspec.Struct, frozen=True, omit_defaults=True):
    """One line of the wire log: a message that reached the proxy, or a fault's action on a message.

    `of` is the `index` of the request that a reply answers, or of the message that was held, and of its fate.
    `abandoned` marks a delivery after the client had closed the connection.
    """

    index: int
    time: int
    kind: Kind
    client: str
    node: str
    connection: int
    label: str
    of: int | None = None
    abandoned: bool = False
    #: Whether the proxy could answer this request with an error.
    can_fail: bool = False
    #: Whether it is about an operation on a lock file, rather than a message.
    file: bool = False


class WireLog:
    """Numbers records, and writes those that occur between `open` and `close`."""

    def __init__(self) -> None:
        self._file: BinaryIO | None = None
        self._clock: Callable[[], int] = lambda: 0
        self._count = 0
        #: The node that got each client's latest request about a lock.
        self.latest_nodes: dict[str, str] = {}

    def open(self, path: Path, clock: Callable[[], int]) -> None:
        self._file, self._clock = path.open("wb", buffering=0), clock

    def add(
        self, kind: Kind, route: tuple[str, str, int], label: str, of: int | None = None, age_ns: int = 0, **marks: Any
    ) -> Record:
        """Return a new record, and write it if the log is open. `route` is (client, node, connection number)."""
        self._count += 1
        if kind == "request" and label not in INCIDENTAL:
            self.latest_nodes[route[0]] = route[1]
        record = Record(self._count, max(0, self._clock() - age_ns), kind, *route, label, of, **marks)
        if self._file is not None:
            full = self._count > RECORDS_MAX
            line = msgspec.json.encode(msgspec.structs.replace(record, kind="truncated") if full else record)
            with contextlib.suppress(OSError):  # the history's writer reports a full disk
                self._file.write(line + b"\n")
            if full:
                self.close()
        return record

    def close(self) -> None:
        if self._file is not None:
            self._file.close()
            self._file = None


def read(path: Path) -> list[Record]:
    """Return the records up to the first damaged line; none if the run has no wire log."""
    records: list[Record] = []
    with contextlib.suppress(OSError, ValueError, msgspec.DecodeError), path.open("rb") as file:
        records.extend(msgspec.json.decode(line, type=Record) for line in file)
    return records
