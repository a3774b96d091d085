"""Masks secrets in all that a command prints."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterable, Iterator
from typing import Any, TextIO

from cluster import redaction


class _MaskingStream:
    """Masks each write separately, so that nothing is delayed. `print` and Rich write whole messages."""

    def __init__(self, stream: TextIO) -> None:
        self.unmasked = stream

    def write(self, text: str) -> int:
        # Click writes empty bytes to learn whether a stream is binary, and expects the stream's own error.
        self.unmasked.write(redaction.mask(text) if text else text)
        return len(text)

    def writelines(self, lines: Iterable[str]) -> None:
        self.write("".join(lines))

    def __getattr__(self, name: str) -> Any:
        return getattr(self.unmasked, name)


@contextlib.contextmanager
def standard_streams() -> Iterator[None]:
    """Mask what the block writes to `sys.stdout` and `sys.stderr`."""
    # A stream is None if the command was started with its descriptor closed.
    stdout: Any = sys.stdout and _MaskingStream(sys.stdout)
    stderr: Any = sys.stderr and _MaskingStream(sys.stderr)
    with contextlib.redirect_stdout(stdout), contextlib.redirect_stderr(stderr):
        yield


def unmasked(stream: TextIO) -> TextIO:
    """Return the stream for a conversion of the user's own data, which must stay exact."""
    return getattr(stream, "unmasked", stream)
