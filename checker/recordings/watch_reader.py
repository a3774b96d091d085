"""Reads the files of `fencepost.watch`, one per process."""

from __future__ import annotations

import json
import re
import struct
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from statistics import median_low
from typing import TypeVar

import msgspec

from checker.events import HistoryError
from checker.formats.input_decoding import plain
from checker.recordings.calls import Call, Clock, Outcome, Recording, Writer
from checker.recordings.release_pairing import RecordedCall, paired

T = TypeVar("T")

#: Formats 1 and 3 are JSON lines. Format 2 packs calls and their usual outcomes, and pads the file with zeros.
FORMATS = (1, 2, 3)

_CALL, _END = struct.Struct("<BqqQq"), struct.Struct("<BqqB")
_FUNCTIONS = {ord("A"): "acquire", ord("R"): "release"}
_OUTCOMES: dict[int, Outcome] = {ord("O"): "ok", ord("F"): "fail"}
_WRITTEN = re.compile(rb"[^\0\n]")
_STOPPED = re.compile(r"\.stopped-(\w+)")


class _Line(msgspec.Struct, frozen=True, gc=False):
    """Any line of a `fencepost.watch` file: the header, a clock sample, a call, its outcome or the process's exit.

    In the header, `watch` is the version of the format.
    """

    watch: int | None = None
    name: str = ""
    host: str = ""
    boot: str = ""
    pid: int = 0
    program: str = ""
    clock: tuple[int, int] | None = None
    call: int | None = None
    f: str = ""
    method: str = ""
    at: int = 0
    by: int = 0
    object: int = 0
    key: str = ""
    lease_s: float | None = None
    end: int | None = None
    outcome: Outcome = msgspec.field(name="as", default="info")
    error: str | None = None
    ended: str | None = None
    exit: int | None = None


_DECODER = msgspec.json.Decoder(_Line)
_KEY_AND_LEASE = msgspec.json.Decoder(tuple[str, float | None])


def read(paths: Sequence[Path]) -> Recording:
    """Read the files as one recording. Raises HistoryError."""
    writers: list[Writer] = []
    uses: list[RecordedCall] = []
    samples: dict[str, list[tuple[int, int]]] = {}
    hosts: dict[str, set[str]] = {}
    warnings: list[str] = []
    stopped = [f"{path.name}: recording stopped with {why[1]}" for path in paths if (why := _STOPPED.search(path.name))]
    sources: dict[tuple[str, str], Path] = {}
    for path in dict.fromkeys(paths):
        with plain(path) as file:
            lines, cut = _lines(file, path)
        if not lines:
            continue
        header = lines[0]
        if header.watch not in FORMATS:
            raise HistoryError("not a file of fencepost.watch, or from a newer release", line=1, path=str(path))
        if (first := sources.setdefault((header.boot, header.name), path)) != path:
            raise HistoryError(f"records the same process as {first}; remove one of the two", path=str(path))
        found = list(_uses(lines, len(writers)))
        who = f"{header.program or 'process'} pid {header.pid}"
        last = max((use.call.ended or use.call.began for use in found), default=0)
        exited = max((max(line.exit, last) for line in lines if line.exit is not None), default=None)
        writers.append(Writer(who, header.boot, last, exited))
        uses += found
        samples.setdefault(header.boot, []).extend(line.clock for line in lines if line.clock is not None)
        hosts.setdefault(header.boot, set()).add(header.host)
        warnings += [f"{path.name}: the last line is incomplete and was ignored"] if cut else []
        stopped += [f"{who} stopped recording: {line.ended}" for line in lines if line.ended is not None]
    if not writers:
        raise HistoryError("nothing was recorded: all files are empty", path=str(paths[0].parent) if paths else None)
    clocks = {boot: _clock(", ".join(sorted(hosts[boot])), seen) for boot, seen in samples.items()}
    if len(set().union(*hosts.values())) > 1:
        writers = [replace(one, description=f"{one.description} on {clocks[one.clock].host}") for one in writers]
    recording = Recording(writers, (), clocks, (*warnings, *stopped), "; ".join(stopped) or None)
    calls, doubts = paired(uses, recording.to_wall)
    return replace(recording, calls=calls, doubts=doubts)


def _lines(file: Path, path: Path) -> tuple[list[_Line], bool]:
    """Return the lines, and whether an incomplete last one was dropped."""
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
        except (ValueError, RecursionError, struct.error, msgspec.DecodeError) as problem:
            # Packed numbers may contain a newline byte.
            if b"\n" not in data[start + _CALL.size :].rstrip(b"\0\n"):
                return found, True
            raise HistoryError(
                f"not a line of fencepost.watch: {problem}", line=len(found) + 1, path=str(path)
            ) from None
        found.append(line)
    return found, False


def _line(data: bytes, start: int) -> tuple[_Line, int]:
    """Return the line at `start` and the position of its end."""
    if data[start] in _OUTCOMES:
        kind, number, at, last = _END.unpack_from(data, start)
        if last != ord("\n"):
            raise ValueError("an outcome record does not end with a newline")
        return _Line(end=number, outcome=_OUTCOMES[kind], at=at), start + _END.size
    if data[start] in _FUNCTIONS:
        kind, number, at, by, _ = _CALL.unpack_from(data, start)
        end = data.index(b"\n", start + _CALL.size)
        key, lease_s = _decoded(_KEY_AND_LEASE, data[start + _CALL.size : end])
        return _Line(call=number, f=_FUNCTIONS[kind], at=at, by=by, key=key, lease_s=lease_s), end
    end = data.index(b"\n", start)
    return _decoded(_DECODER, data[start:end]), end


def _decoded(decoder: msgspec.json.Decoder[T], data: bytes) -> T:
    try:
        return decoder.decode(data)
    except msgspec.DecodeError:
        # A key made from a file name may hold lone surrogates. They become visible escapes, so keys stay distinct.
        text = json.dumps(json.loads(data), ensure_ascii=False)
        return decoder.decode(re.sub("[\ud800-\udfff]", lambda lone: rf"\\u{ord(lone[0]):x}", text))


def _uses(lines: Sequence[_Line], writer: int) -> Iterator[RecordedCall]:
    ends = {line.end: line for line in lines if line.end is not None}
    for line in lines:
        if line.call is not None:
            call = Call(writer, line.by, line.f, line.key, line.at, grant=f"{writer}/{line.call}", lease_s=line.lease_s)
            if (end := ends.get(line.call)) is not None:
                call.ended, call.outcome, call.error = max(end.at, line.at), end.outcome, end.error
            yield RecordedCall(call, line.method, line.object)


def _clock(host: str, samples: Sequence[tuple[int, int]]) -> Clock:
    offsets = [wall - own for own, wall in samples] or [0]
    return Clock(host, median_low(offsets), max(offsets) - min(offsets))
