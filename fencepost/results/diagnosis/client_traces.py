"""Reads what `cluster.libraries.runtime.line_trace` has recorded in one run: the lines that each client executed."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from functools import cached_property
from typing import NamedTuple

import msgspec

from checker.history import Operation
from cluster.libraries.runtime import line_trace, request_sites
from cluster.wire.fallback_decoder import UNLABELLED
from cluster.wire.log import Record
from fencepost.basics.run_folder import ORIGIN, Origin, RunFolder


class Entry(NamedTuple):
    """One event. `time` is on the clock of the history, and `frames` are (file, line, function), innermost first."""

    time: int
    kind: str
    frames: list[tuple[str, int, str]]
    detail: str
    #: See `line_trace.thread_of`; None if that is not known.
    thread: str | None = None

    def belongs_to(self, call: Operation | None) -> bool:
        """Return whether it happened in the thread of `call`, or without one in the background."""
        return self.thread in (None, line_trace.BACKGROUND if call is None else line_trace.thread_of(call.value))

    def is_below(self, other: Entry) -> bool:
        """Return whether this event happened in a function that the line of `other` called."""
        return len(self.frames) > len(other.frames) > 0 and self.frames[-len(other.frames) :] == other.frames


class Traces:
    def __init__(self, run: RunFolder) -> None:
        self._run = run

    @cached_property
    def by_client(self) -> dict[str, list[Entry]]:
        files = sorted((self._run.path / "clients").glob(f"*{line_trace.SUFFIX}"))
        found: dict[str, list[Entry]] = {file.stem: [] for file in files}
        for file in files:
            with contextlib.suppress(OSError, msgspec.DecodeError):  # a killed client may leave half a line
                origin = msgspec.json.decode((self._run.path / "nodes" / ORIGIN).read_bytes(), type=Origin)
                for line in file.read_bytes().splitlines():
                    entry = msgspec.json.decode(line, type=Entry)
                    found[file.stem].append(entry._replace(time=entry.time - origin.at_ns))
        return {client: sorted(entries, key=lambda one: one.time) for client, entries in found.items()}

    def between(self, client: str, start: int, end: int) -> list[Entry]:
        entries = self.by_client.get(client, ())
        return [entry for entry in entries if start <= entry.time <= end and entry.kind != line_trace.IDLE]

    def sender(self, request: Record, wire: Sequence[Record], call: Operation | None = None) -> Entry | None:
        """Return the entry of the request's write to its socket, or else of the last line of `call` before it."""
        previous = _previous_time(request, wire)
        entries = self.by_client.get(request.client, ())
        before = [one for one in entries if one.time <= request.time and one.kind != line_trace.RAISE]
        mark = line_trace.REQUEST if request.file else line_trace.SEND
        marked = (one for one in reversed(before) if one.kind == mark and one.time >= previous)
        own_lines = (one for one in reversed(before) if call is None or one.time >= call.invoke.time)
        return next(marked, None) or next((one for one in own_lines if one.belongs_to(call)), None)

    def label(self, request: Record) -> str:
        """Return a request's label. If the proxy could not read it, that is the command that was written to TLS."""
        if request.label != UNLABELLED:
            return request.label
        sent = (one for one in reversed(self.by_client.get(request.client, ())) if one.kind == line_trace.SEND)
        return next((one.detail for one in sent if one.detail and one.time <= request.time), UNLABELLED)


def _previous_time(request: Record, wire: Sequence[Record]) -> int:
    """Return the time (ns) of the same client's request before this one, or 0."""
    own = (one for one in wire if one.kind == "request" and one.client == request.client)
    return max((one.time for one in own if one.index < request.index), default=0)


def discard(run: RunFolder) -> None:
    """Delete the traces of a run, or of a test's cases. They are large and name this machine's paths."""
    for file in (*run.path.glob("clients/*"), *run.cases.glob("*/clients/*")):
        if file.suffix in (line_trace.SUFFIX, request_sites.SUFFIX):
            file.unlink()
