"""Copies a container's output into the run directory while it runs, so that the image needs no shell.

The engine sends a frame for each write, such as each line of a stack trace. The SDK reads them one by one, which takes
the interpreter from the event loop several times a line. So the frames that have arrived are read and stored together.
"""

from __future__ import annotations

import contextlib
import itertools
import select
import struct
import threading
import time
from collections.abc import Iterable, Iterator
from typing import Any

from docker.models.containers import Container
from docker.utils.socket import STDERR, read

from cluster.places.processes.node_log import NodeLog
from cluster.redaction import StreamRedactor

#: The stream ends a moment after the container does.
DRAIN_BUDGET_S = 5.0
#: How long further output may gather after a read. The first line after a silence is not delayed.
GATHER_S = 0.005
READ_BYTES = 64 * 1024

#: A frame's stream and length, as in the Engine API's "Attach to a container".
_HEADER = struct.Struct(">B3xL")


class LogFollower:
    """Copies a container's output to `log` until it exits. Create it before each start; any log driver works."""

    def __init__(self, container: Container, log: NodeLog) -> None:
        log.path.parent.mkdir(parents=True, exist_ok=True)
        assert container.client is not None
        has_terminal = container.client.api.inspect_container(str(container.id))["Config"]["Tty"]
        pieces = _pieces(container.attach_socket())
        stream = ((False, piece) for piece in pieces) if has_terminal else _unframed(pieces)
        self._thread = threading.Thread(target=_copy, args=(stream, log), name="container log", daemon=True)
        self._thread.start()

    def drain(self) -> None:
        """Wait for the last output of a container that has exited."""
        self._thread.join(DRAIN_BUDGET_S)


def frames(connection: Any) -> Iterator[tuple[bool, bytes]]:
    """Yield the output of an attached container without a terminal, each with whether it is of standard error."""
    return _unframed(_pieces(connection))


def _pieces(connection: Any) -> Iterator[bytes]:
    """Yield what has arrived, until the connection ends."""
    more = select.poll()
    more.register(connection, select.POLLIN)
    while (piece := read(connection, READ_BYTES)) != b"":
        yield piece or b""  # None after an interrupted read
        if not more.poll(0):
            time.sleep(GATHER_S)


def _unframed(pieces: Iterable[bytes]) -> Iterator[tuple[bool, bytes]]:
    """Yield whether output is of standard error, and that output. Consecutive frames of one stream are joined."""
    pending = bytearray()
    for piece in pieces:
        pending += piece
        for stream, alike in itertools.groupby(_take_frames(pending), key=lambda frame: frame[0]):
            yield stream == STDERR, b"".join(content for _, content in alike)


def _take_frames(pending: bytearray) -> Iterator[tuple[int, bytearray]]:
    """Remove the complete frames, and yield the stream and the content of each."""
    while len(pending) >= _HEADER.size:
        stream, length = _HEADER.unpack_from(pending)
        end = _HEADER.size + length
        if len(pending) < end:
            return
        yield stream, pending[_HEADER.size : end]
        del pending[:end]


def _copy(stream: Iterable[tuple[bool, bytes]], log: NodeLog) -> None:
    # Standard output and standard error each wait for the end of their line, or one would tear the other's lines.
    redactors = StreamRedactor(), StreamRedactor()
    with contextlib.suppress(OSError):
        log.path.touch()
        for is_error, chunk in stream:
            log.append(redactors[is_error].feed(chunk))
        for redactor in redactors:
            log.finish(redactor.finish())
