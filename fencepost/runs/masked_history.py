"""Masks secrets in a history as it is written, and in the nodes' files that name the same keys.

The servers and the clients get the real keys. Only the stored ones are masked, and distinct keys stay distinct, so the
verdict is that of the unmasked history.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable
from pathlib import Path

import msgspec

from checker.events import HistoryWriter
from cluster import redaction
from fencepost.runs.analysis import node_evidence
from fencepost.runs.store import server_data


class MaskingWriter(HistoryWriter):
    """A history writer whose file holds no secret. The events that it returns are unchanged."""

    def __init__(self, path: Path, clock: Callable[[], int]) -> None:
        super().__init__(path, clock)
        self.masked_a_key = False

    def _write(self, line: bytes) -> None:
        if redaction.may_have_secret(line):
            event = json.loads(line)
            masked = redaction.mask_document(event)
            if masked != event:
                self.masked_a_key |= masked.get("key") != event.get("key")
                line = msgspec.json.encode(masked) + b"\n"
        super()._write(line)


def mask_nodes(run: Path) -> None:
    """Give the stopped nodes' evidence the history's names for the keys, and delete their data. Raises OSError."""
    server_data.discard(run)
    for file in run.glob(f"nodes/*/{node_evidence.APPLIED}"):
        lines = file.read_bytes().splitlines(keepends=True)
        file.unlink()  # it may belong to a container's user
        file.write_bytes(b"".join(map(_masked_line, lines)))


def _masked_line(line: bytes) -> bytes:
    with contextlib.suppress(ValueError):  # a node that was killed may have left half a line
        return msgspec.json.encode(redaction.mask_document(json.loads(line), identifying=True)) + b"\n"
    return redaction.redact_bytes(line)
