"""Copies a container's output into the run directory while it runs, so that the image needs no shell."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterable
from pathlib import Path

from docker.models.containers import Container

from cluster.redaction import StreamRedactor

#: The stream ends a moment after the container does.
DRAIN_BUDGET_S = 5.0


class LogFollower:
    """Copies a container's output to `path` until it exits. Create it before each start; any log driver works."""

    def __init__(self, container: Container, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        stream = container.attach(stream=True)
        self._thread = threading.Thread(target=_copy, args=(stream, path), name="container log", daemon=True)
        self._thread.start()

    def drain(self) -> None:
        """Wait for the last output of a container that has exited."""
        self._thread.join(DRAIN_BUDGET_S)


def _copy(stream: Iterable[bytes], path: Path) -> None:
    redactor = StreamRedactor()
    with contextlib.suppress(OSError), path.open("ab", buffering=0) as log:
        for chunk in stream:
            log.write(redactor.feed(chunk))
        log.write(redactor.finish())
