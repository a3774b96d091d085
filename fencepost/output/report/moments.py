"""Collects the lines that a report shows for a selected time: those of all logs, and the recorded requests.

A page has room for `LOG_BYTES_MAX` of logs. Of a longer log it has the parts nearest to the violations, and says so
wherever a reader selects another time.
"""

from __future__ import annotations

import contextlib
import heapq
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from cluster import redaction
from cluster.wire.log import Record
from fencepost.basics import vocabulary
from fencepost.basics.run_folder import RunFolder
from fencepost.results.entries import log_lines, node_logs, timed_log

#: A store has far more runs without a violation, whose pages are rarely opened.
LOG_BYTES_MAX, LOG_BYTES_WITHOUT_VIOLATION_MAX = 2_000_000, 200_000
LINE_BYTES_MAX = 4_000
MESSAGES_MAX = 10_000

_COLOUR = re.compile(r"\x1b\[[0-9;]*m")
_FATES = {"held": "is delayed", "delivered": "arrives late", "dropped": "is lost", "rejected": "is not executed"}


def logs(folder: RunFolder | None, violations_ns: Sequence[int], faults_ns: Sequence[int]) -> list[dict[str, Any]]:
    """Return each log's file and lines, with the `periods` (ms) that those cover; None if they are the whole log."""
    files = {} if folder is None else node_logs.files(folder, clients=True)
    sizes = {source: file.stat().st_size for source, file in files.items()}
    room = LOG_BYTES_MAX if violations_ns else LOG_BYTES_WITHOUT_VIOLATION_MAX
    found = {}
    for place, source in enumerate(sorted(files, key=sizes.__getitem__)):  # a short log leaves its room to the others
        assert folder is not None
        share, file = room // (len(files) - place), files[source]
        room -= min(share, sizes[source])
        log: dict[str, Any] = {"source": source, "file": file.relative_to(folder.path).as_posix()}
        log |= {"lines": [], "periods": []}
        if file != folder.node_log(source):  # that of an earlier release has no times
            with contextlib.suppress(OSError):
                log |= _excerpt(file, sizes[source], share, violations_ns or faults_ns[:8] or [0])
        found[source] = log
    return [found[source] for source in files]


def _excerpt(file: Path, size: int, bytes_max: int, moments_ns: Sequence[int]) -> dict[str, Any]:
    if size <= bytes_max:
        return {"lines": list(_lines(file, range(size))), "periods": None}
    parts = [list(_lines(file, part)) for part in timed_log.nearest(file, moments_ns, (0, 2**63), bytes_max)]
    periods = [(part[0][0], part[-1][0]) for part in parts if part]
    return {"lines": [line for part in parts for line in part], "periods": periods}


def _lines(file: Path, part: range) -> Iterator[tuple[int, str, int]]:
    """Yield the time (ms), the text and the gravity of each line. Decoding JSON may uncover a secret."""
    for time_ns, line in timed_log.lines_in(file, [part]):
        raw = _COLOUR.sub("", line[:LINE_BYTES_MAX].decode(errors="replace").rstrip()).expandtabs(4)
        text = log_lines.readable(raw)
        if text != raw and "\\" in raw:
            text = redaction.redact(text)
        if text:
            cut = " ..." * (len(line) > LINE_BYTES_MAX)
            yield time_ns // 1_000_000, log_lines.untimed(text) + cut, log_lines.gravity(text)


def messages(wire: Sequence[Record], around_ns: int) -> dict[str, Any]:
    """Return the time (ms), client, node and text of the messages nearest to a time, and periods as `logs` does."""
    labels = {record.index: record.label for record in wire}
    found = []
    nearest = heapq.nsmallest(MESSAGES_MAX, wire, key=lambda one: abs(one.time - around_ns))
    for record in sorted(nearest, key=lambda one: one.index):
        if record.kind == "request":
            text = f"→ {record.node}  {record.label}"
        elif record.kind == "reply":
            text = f"← {record.node}  {record.label}"
        else:
            text = f"{labels.get(record.of or 0, record.label)} {_FATES.get(record.kind, f'is {record.kind}')}"
        found.append((round(record.time / 1e6, 3), record.client, record.node, vocabulary.plain(text)))
    periods = None if len(found) == len(wire) else [(found[0][0], found[-1][0])]
    return {"messages": found, "message_periods": periods}
