"""Reads the files of `fencepost.watch`: one for each process, in a folder."""

from __future__ import annotations

import re
import struct
from collections.abc import Iterable, Sequence
from pathlib import Path
from statistics import median_low
from typing import Any

import msgspec

from checker.events import HistoryError
from checker.formats.files import plain
from checker.recordings.calls import Call, Clock, Outcome, Recording, Writer
from checker.recordings.nested import outermost

#: The first has JSON only; the second packs calls and their usual ends.
FORMATS = (1, 2)

_CALL, _END = struct.Struct("<BqqQq"), struct.Struct("<BqqB")
_FUNCTIONS = {ord("A"): "acquire", ord("R"): "release"}
_OUTCOMES: dict[int, Outcome] = {ord("O"): "ok", ord("F"): "fail"}
#: Room that was reserved and not used has zeros.
_WRITTEN = re.compile(rb"[^\0\n]")


class _Line(msgspec.Struct, frozen=True, gc=False):
    """Any line: the first one says who writes (`watch` is the format), and others have a call, its end, or the time."""

    watch: int | None = None
    name: str = ""
    host: str = ""
    boot: str = ""
    pid: int = 0
    program: str = ""
    ancestors: tuple[tuple[str, int], ...] = ()
    clock: tuple[int, int] | None = None
    call: int | None = None
    f: str = ""
    at: int = 0
    by: int = 0
    of: int | str | None = None
    key: str = ""
    lease_s: float | None = None
    end: int | None = None
    outcome: Outcome = msgspec.field(name="as", default="info")
    error: str | None = None
    ended: str | None = None


_DECODER = msgspec.json.Decoder(_Line)
_KEY_AND_LEASE = msgspec.json.Decoder(tuple[str, float | None])


def read(paths: Sequence[Path]) -> Recording:
    """Raises HistoryError."""
    writers: list[Writer] = []
    calls: list[Call] = []
    clocks: dict[str, list[tuple[int, int]]] = {}
    hosts: dict[str, set[str]] = {}
    warnings: list[str] = []
    ended: list[str] = []
    for path in paths:
        with plain(path) as file:
            lines, cut = _lines(file, path)
        if not lines:
            continue
        about = lines[0]
        if about.watch not in FORMATS:
            raise HistoryError("not a file of fencepost.watch, or of another release", line=1, path=str(path))
        found = _calls(lines, len(writers), about)
        who = f"{about.program or 'process'} pid {about.pid}"
        last = max((max(call.began, call.ended or 0) for call in found), default=0)
        writers.append(Writer(who, about.boot, last))
        calls += found
        clocks.setdefault(about.boot, []).extend(line.clock for line in lines if line.clock is not None)
        hosts.setdefault(about.boot, set()).add(about.host)
        warnings += [f"{path.name}: the last line is cut: {who} was killed while writing it"] if cut else []
        ended += [f"{who} stopped recording: {line.ended}" for line in lines if line.ended is not None]
    if not writers:
        raise HistoryError("nothing was recorded: no file has a line", path=str(paths[0].parent) if paths else None)
    if len(set().union(*hosts.values())) > 1:
        writers = [
            Writer(f"{one.words} on {', '.join(sorted(hosts[one.clock]))}", one.clock, one.last) for one in writers
        ]
    known = {boot: _clock(", ".join(sorted(hosts[boot])), seen) for boot, seen in clocks.items()}
    return Recording(writers, outermost(calls), known, (*warnings, *ended), "; ".join(ended) or None)


def _lines(file: Path, path: Path) -> tuple[list[_Line], bool]:
    """The lines, and whether the last one is cut."""
    try:
        data = file.read_bytes()
    except OSError as problem:
        raise HistoryError(f"cannot be read: {problem.strerror or problem}", path=str(path)) from None
    found: list[_Line] = []
    end = 0
    while written := _WRITTEN.search(data, end):
        start = written.start()
        try:
            line, end = _line(data, start)
        except (ValueError, struct.error, msgspec.DecodeError) as problem:
            # Packed numbers may have the byte that ends lines.
            if b"\n" not in data[start + _CALL.size :].rstrip(b"\0\n"):
                return found, True
            raise HistoryError(
                f"not a line of fencepost.watch: {problem}", line=len(found) + 1, path=str(path)
            ) from None
        found.append(line)
    return found, False


def _line(data: bytes, start: int) -> tuple[_Line, int]:
    """The line that begins at `start`, and where it ends. Raises what decoding does."""
    if data[start] in _OUTCOMES:
        kind, number, at, last = _END.unpack_from(data, start)
        if last != ord("\n"):
            raise ValueError("it has no end")
        return _Line(end=number, outcome=_OUTCOMES[kind], at=at), start + _END.size
    if data[start] in _FUNCTIONS:
        kind, number, at, by, of = _CALL.unpack_from(data, start)
        end = data.index(b"\n", start + _CALL.size)
        key, lease_s = _KEY_AND_LEASE.decode(data[start + _CALL.size : end])
        return _Line(call=number, f=_FUNCTIONS[kind], at=at, by=by, of=of or None, key=key, lease_s=lease_s), end
    end = data.index(b"\n", start)
    return _DECODER.decode(data[start:end]), end


def _calls(lines: Iterable[_Line], writer: int, about: _Line) -> list[Call]:
    ends = {line.end: line for line in lines if line.end is not None}
    found = []
    for line in lines:
        if line.call is None:
            continue
        end = ends.get(line.call)
        answered: dict[str, Any] = {}
        if end is not None:
            answered = {"ended": max(end.at, line.at), "outcome": end.outcome, "error": end.error}
        grant = line.call if line.f == "acquire" else line.of
        found.append(
            Call(
                writer,
                line.by,
                line.f,
                line.key,
                line.at,
                **answered,
                grant=_grant(grant, about) if isinstance(grant, int) else grant,
                lease_s=line.lease_s,
            )
        )
    return found


def _grant(number: int, about: _Line) -> str:
    """The name of an acquire among all files. One from before a process was forked is in that of an ancestor."""
    return f"{next((name for name, count in about.ancestors if number < count), about.name)}/{number}"


def _clock(host: str, seen: Sequence[tuple[int, int]]) -> Clock:
    offsets = [wall - own for own, wall in seen] or [0]
    return Clock(host, median_low(offsets), max(offsets) - min(offsets))
