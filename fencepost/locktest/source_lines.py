"""Names the line of a Python lock that sent the request at fault, from `cluster.libraries.runtime.line_trace`."""

from __future__ import annotations

import contextlib
import linecache
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from cluster.libraries.runtime import line_trace
from cluster.redaction import redact
from cluster.wire.fallback_decoder import UNLABELLED
from cluster.wire.log import Record
from fencepost.locktest.blame import Blame, end_of, start_of
from fencepost.locktest.results.result import Frame, Source
from fencepost.run_folder import RunFolder
from fencepost.runs.results.node_evidence import ORIGIN, Origin
from nemesis.faults.clients import client_name

CODE_CHARACTERS_MAX = 160


class _Entry(NamedTuple):
    time: int
    kind: str
    frames: list[tuple[str, int, str]]
    command: str


def locate(blame: Blame, run: RunFolder, root: Path) -> Source | None:
    """Return where the lock's code was, or None if its clients were not traced. Files are named relative to `root`."""
    request, call = blame.request, blame.call
    if request is not None:
        entry = _sender(request, blame.wire, _read(run, request.client))
        did = f"sent {label(request, run)}"
    elif call is None:
        return None
    else:
        entries, whose = _read(run, client_name(blame.client(call))), f"client {blame.client(call)}'s {call.f}"
        during = [one for one in entries if start_of(call) <= one.time <= end_of(call)]
        if requests := blame.requests(call):
            entry = _sender(requests[-1], blame.wire, entries)
            did = f"sent {label(requests[-1], run)}, the last request of {whose}"
        elif marked := [one for one in during if one.kind != line_trace.LINE]:
            entry, did = marked[-1], f"did the last I/O of {whose}"
        else:  # the harness asks for the token when the call is over
            lines = [one for one in during if all(function != "token" for *_, function in one.frames)]
            entry, did = lines[-1] if lines else None, f"was the last line of {whose}"
    return Source(did, tuple(_frame(*one, root) for one in entry.frames)) if entry and entry.frames else None


def label(request: Record, run: RunFolder) -> str:
    """Return a request's label. If the proxy could not read it, that is the command that its client wrote to TLS."""
    if request.label != UNLABELLED:
        return request.label
    written = (one for one in reversed(_read(run, request.client)) if one.command and one.time <= request.time)
    return next((one.command for one in written), UNLABELLED)


def _sender(request: Record, wire: Sequence[Record], entries: Sequence[_Entry]) -> _Entry | None:
    """Return the entry of the request's write to its socket, or else of the line that began last before it."""
    own = (one for one in wire if one.kind == "request" and one.client == request.client)
    previous = max((one.time for one in own if one.index < request.index), default=0)
    before = [one for one in entries if one.time <= request.time]
    return next(
        (one for one in reversed(before) if one.kind == line_trace.SEND and one.time > previous),
        before[-1] if before else None,
    )


def _read(run: RunFolder, client: str) -> list[_Entry]:
    """Return a client's entries, on the clock of the history."""
    entries: list[_Entry] = []
    with contextlib.suppress(OSError, msgspec.DecodeError):  # a killed client may leave half a line
        origin = msgspec.json.decode((run.path / "nodes" / ORIGIN).read_bytes(), type=Origin)
        for line in (run.path / "clients" / f"{client}{line_trace.SUFFIX}").read_bytes().splitlines():
            entry = msgspec.json.decode(line, type=_Entry)
            entries.append(entry._replace(time=entry.time - origin.at_ns))
    return sorted(entries)


def _frame(file: str, line: int, function: str, root: Path) -> Frame:
    name = line_trace.INSTALLED.sub("", file).removeprefix(f"{root.absolute()}/")
    return Frame(name, line, function, redact(linecache.getline(file, line).strip())[:CODE_CHARACTERS_MAX])


def discard(test: RunFolder) -> None:
    """Delete the traces of a test's cases, which are large and name this machine's paths."""
    for file in test.cases.glob(f"*/clients/*{line_trace.SUFFIX}"):
        file.unlink()
