"""The applied log, written for external checks by `lockd serve --applied FILE`.

The file is JSON Lines, appended to across restarts. The first line of each incarnation identifies its clock. It is
followed, in order, by the terms that the node led, the tagged requests that it proposed, and the entries that it
applied, with their results.

The core's outputs are logged before they take effect: a proposal before it is sent, and a result before it is reported
or included in a snapshot. Lines are written to the kernel but not synced. A killed process therefore loses only what no
other process can have seen. At most the last line is torn, and the next incarnation starts on a new line.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterable, Sequence
from pathlib import Path

import msgspec

from cluster.node.core import Applied
from cluster.node.leader_requests import Proposed
from cluster.node.log_commands import Command, Result


class Began(msgspec.Struct, frozen=True, gc=False):
    """The log line that marks a node's start. `began` identifies the clock of its timestamps (see `machine_clock`)."""

    began: str
    at: int


class Leads(msgspec.Struct, frozen=True, gc=False):
    """A line that records the node's election as leader of the term `leads`."""

    leads: int


class Proposal(msgspec.Struct, frozen=True, gc=False):
    """The log line that records a proposal: the client request `tag` was proposed at index `proposed` in `term`."""

    proposed: int
    term: int
    tag: str


class Entry(msgspec.Struct, frozen=True, gc=False):
    """The log line for an applied Raft entry, which was applied no later than `at`."""

    index: int
    term: int
    command: Command
    result: Result
    at: int


class Failed(msgspec.Struct, frozen=True, gc=False):
    """The log line that records why the node stopped with a fatal error."""

    failed: str


class Line(msgspec.Struct, frozen=True, gc=False):
    """The fields of all line types, for decoding."""

    began: str | None = None
    leads: int | None = None
    proposed: int | None = None
    index: int | None = None
    term: int = 0
    tag: str = ""
    command: Command | None = None
    result: Result | None = None
    at: int | None = None
    failed: str | None = None


encode = msgspec.json.Encoder().encode_lines
decode = msgspec.json.Decoder(Line).decode


def machine_clock() -> str:
    """Return an identifier of this process's CLOCK_MONOTONIC, or "" if unknown. Processes with the same identifier
    share a clock. Unlike a node's lease clock, tests do not skew it."""
    try:
        boot = Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
    except (OSError, UnicodeDecodeError):
        return ""
    try:
        return f"{boot} {os.readlink('/proc/self/ns/time')}"
    except OSError:
        return boot  # a kernel without time namespaces


class AppliedLogWriter:
    """The only writer of a node's applied log. After an OSError the node must stop, or the log would be incomplete."""

    def __init__(self, path: Path) -> None:
        self._file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        size = os.fstat(self._file).st_size
        torn = size > 0 and os.pread(self._file, 1, size - 1) != b"\n"
        self._write((b"\n" if torn else b"") + encode([Began(machine_clock(), time.monotonic_ns())]))
        self._led = 0

    def add(self, proposed: Sequence[Proposed], applied: Sequence[Applied], led: int) -> None:
        """Log the core's outputs. `led` is the term that the node leads, or 0."""
        if led != self._led:
            self._led = led
            if led:
                self._write(encode([Leads(led)]))
        if proposed or applied:
            self._write(encode(lines(proposed, applied, time.monotonic_ns())))

    def fail(self, why: str) -> None:
        self._write(encode([Failed(why)]))

    def close(self) -> None:
        os.close(self._file)

    def _write(self, data: bytes) -> None:
        while data:
            data = data[os.write(self._file, data) :]


def lines(proposed: Iterable[Proposed], applied: Iterable[Applied], at: int) -> list[Proposal | Entry]:
    return [
        *(Proposal(one.index, one.term, one.tag) for one in proposed),
        *(Entry(one.index, one.term, one.command, one.result, at) for one in applied),
    ]
