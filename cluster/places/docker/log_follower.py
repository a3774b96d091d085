"""Copies a container's output into the run directory while it runs, so that the image needs no shell."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterable

from docker.models.containers import Container

from cluster.places.processes.node_log import NodeLog
from cluster.redaction import StreamRedactor

#: The stream ends a moment after the container does.
DRAIN_BUDGET_S = 5.0


class LogFollower:
    """Copies a container's output to `log` until it exits. Create it before each start; any log driver works."""

    def __init__(self, container: Container, log: NodeLog) -> None:
        log.path.parent.mkdir(parents=True, exist_ok=True)
        stream = container.attach(stream=True, demux=True)
        self._thread = threading.Thread(target=_copy, args=(stream, log), name="container log", daemon=True)
        self._thread.start()

    def drain(self) -> None:
        """Wait for the last output of a container that has exited."""
        self._thread.join(DRAIN_BUDGET_S)


def _copy(stream: Iterable[tuple[bytes | None, bytes | None]], log: NodeLog) -> None:
    # Standard output and standard error each wait for the end of their line, or one would tear the other's lines.
    redactors = StreamRedactor(), StreamRedactor()
    with contextlib.suppress(OSError):
        log.path.touch()
        for chunks in stream:
            for redactor, chunk in zip(redactors, chunks, strict=True):
                if chunk:
                    log.append(redactor.feed(chunk))
        for redactor in redactors:
            log.finish(redactor.finish())
