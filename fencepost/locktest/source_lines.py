"""Names the line of a Python lock that sent the request at fault, from `cluster.libraries.runtime.line_trace`."""

from __future__ import annotations

import contextlib
import linecache
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from checker.error_reasons import Reason
from checker.history import Operation
from cluster.libraries.runtime import line_trace
from cluster.redaction import redact
from cluster.wire.fallback_decoder import UNLABELLED
from cluster.wire.log import Record
from fencepost.locktest import culprit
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
    """Return where the lock's code was, or None if its clients were not traced or the evidence names no line.

    Files are named relative to `root`.
    """
    if (found := culprit.find(blame)) is None:
        return None
    call, request, why = found
    client = client_name(blame.client(call)) if request is None and call is not None else request and request.client
    entries = _read(run, client or "")
    if request is not None:
        entry, did = _sender(request, blame.wire, entries), f"sent {label(request, run)}"
    else:
        assert call is not None
        entry, did = _in_call(blame, call, entries, run)
    if entry is None or not entry.frames:
        return None
    frames = tuple(_frame(*one, root) for one in entry.frames)
    first_of_each = {one.label: one for one in reversed(blame.wire) if (one.kind, one.client) == ("request", client)}
    shared = _shared(entry, [_sender(one, blame.wire, entries) for one in first_of_each.values()])
    return Source(", ".join(filter(None, (did, why))), frames[shared:], frames[:shared])


def _in_call(blame: Blame, call: Operation, entries: Sequence[_Entry], run: RunFolder) -> tuple[_Entry | None, str]:
    """Return the entry that shows best how a call ended, and what its line did."""
    whose = f"client {blame.client(call)}'s {call.f}"
    during = [one for one in entries if start_of(call) <= one.time <= end_of(call)]
    if call.reason is Reason.RAISED and (raised := [one for one in during if one.kind == line_trace.RAISE]):
        return raised[-1], f"raised the exception of {whose}"
    if (request := blame.last_request(call)) is not None:
        return _sender(request, blame.wire, entries), f"sent {label(request, run)}, the last request of {whose}"
    if marked := [one for one in during if one.kind in (line_trace.SEND, line_trace.FILE)]:
        return marked[-1], f"did the last I/O of {whose}"
    # The harness asks for the token when the call is over. A library's last line says more than its adapter's.
    lines = [one for one in during if all(function != "token" for *_, function in one.frames)]
    inside = [one for one in lines if len(one.frames) > 1]
    return next(reversed(inside or lines), None), f"was the last line of {whose}"


def _shared(entry: _Entry, senders: Sequence[_Entry | None]) -> int:
    """Return how many of an entry's innermost frames only pass requests on, for other callers as well."""
    count = 0
    for depth, (file, _, function) in enumerate(entry.frames[:-2], 1):
        if line_trace.LOCKING.search(f"{Path(file).name} {function}"):
            break
        if any(
            one.frames[:depth] == entry.frames[:depth] and one.frames[depth : depth + 1] != [entry.frames[depth]]
            for one in filter(None, senders)
        ):
            count = depth
    return count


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
    before = [one for one in entries if one.time <= request.time and one.kind != line_trace.RAISE]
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
