"""Labels for the ZooKeeper client protocol: operation names and error codes."""

from __future__ import annotations

import struct
from collections.abc import Iterator

from cluster.wire.decoder_interface import FrameBuffer, Message

_OPERATIONS = {
    **dict.fromkeys((1, 15, 19, 21), "create"),
    **dict.fromkeys((8, 12), "getChildren"),
    **dict.fromkeys((101, 105), "setWatches"),
    2: "delete",
    3: "exists",
    4: "getData",
    5: "setData",
    6: "getACL",
    7: "setACL",
    9: "sync",
    11: "ping",
    13: "check",
    14: "multi",
    18: "removeWatches",
    22: "multiRead",
    100: "auth",
    102: "sasl",
    106: "addWatch",
    -11: "closeSession",
}
_RESULTS = {0: "ok", -101: "NoNode", -103: "BadVersion", -110: "NodeExists", -112: "SessionExpired"}
_WATCH_XID = -1


class ZooKeeper:
    def __init__(self) -> None:
        self._requests, self._replies = FrameBuffer(_length), FrameBuffer(_length)
        self._greeted = self._connected = False

    def requests(self, chunk: bytes) -> Iterator[Message]:
        for offset, frame in self._requests.feed(chunk):
            xid, operation = struct.unpack_from(">ii", frame, 4)
            yield Message(_OPERATIONS.get(operation, "request") if self._greeted else "connect", offset, xid)
            self._greeted = True

    def replies(self, chunk: bytes) -> Iterator[Message]:
        for offset, frame in self._replies.feed(chunk):
            xid, _, error = struct.unpack_from(">iqi", frame, 4)
            if not self._connected:
                self._connected = True
                timeout_ms = int.from_bytes(frame[8:12])
                yield Message("ok" if timeout_ms else "SessionExpired", offset)
            elif xid == _WATCH_XID:
                yield Message("watch event", offset, None)
            else:
                yield Message(_RESULTS.get(error, f"error {error}"), offset, xid)


def _length(buffer: bytes) -> int | None:
    return 4 + int.from_bytes(buffer[:4]) if len(buffer) >= 4 else None
