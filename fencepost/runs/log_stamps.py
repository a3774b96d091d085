"""Copies the nodes' output to `nodes/<node>/timed.log`, with each line's time on the history's clock.

A node's own timestamps are of no use here: they have any format or none, and the nemesis shifts its clock. A line is
stamped when the harness first sees it, which is up to `INTERVAL_S` after the node has flushed it.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator, Callable
from pathlib import Path

from cluster.errors import PlaceError
from cluster.places.base import Place, ReadsLogs, SupportsNodeInspection
from cluster.redaction import StreamRedactor
from fencepost.report.node_logs import stamped
from fencepost.run_folder import RunFolder

INTERVAL_S = 0.05
#: A read from another host takes time, so it is followed by a pause ten times as long, up to this.
PAUSE_S_MAX = 0.5
#: How long the end of a run waits for the last lines. A host that is down must not delay it.
LAST_READ_BUDGET_S = 1.0
#: Output without a line break is stored as a line once it is this long.
LINE_BYTES_MAX = 64 * 1024

_SIMULATED = re.compile(rb"(\d+\.\d+) node=\S+ ")


class _TimedLog:
    """Appends a stream of output to a file, as lines that start with their time in seconds."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._unfinished = b""
        self._redactor = StreamRedactor()  # the logs on SSH hosts are not masked

    def feed(self, output: bytes, time_ns: int | None) -> None:
        """Store the lines that `output` completes. `time_ns` is None for output from before the history."""
        *lines, self._unfinished = (self._unfinished + self._redactor.feed(output)).split(b"\n")
        if len(self._unfinished) > LINE_BYTES_MAX:
            lines, self._unfinished = [*lines, self._unfinished], b""
        self._write(lines, time_ns)

    def finish(self, time_ns: int) -> None:
        self._write((self._unfinished + self._redactor.finish()).splitlines(), time_ns)

    def _write(self, lines: list[bytes], time_ns: int | None) -> None:
        if lines:
            _append(self._path, b"".join(stamped(line, time_ns) for line in lines))


def _append(path: Path, data: bytes) -> None:
    with contextlib.suppress(OSError):  # a full disk loses only log lines
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("ab") as file:
            file.write(data)


@contextlib.asynccontextmanager
async def following(place: Place, folder: RunFolder, clock: Callable[[], int], *, own: bool) -> AsyncIterator[None]:
    """Stamp what the nodes log inside the block. Their earlier output is included only if they are the run's `own`."""
    if not isinstance(place, ReadsLogs):
        yield
    elif isinstance(place, SupportsNodeInspection):  # timers for polling would change a simulated run
        origin_ns = round(asyncio.get_running_loop().time() * 1e9) - clock()
        yield
        for node in place.nodes:
            _append(folder.timed_log(node), _restamped((await place.read_log(node, 0))[0], origin_ns))
    else:
        done = asyncio.Event()
        logs = {node: _TimedLog(folder.timed_log(node)) for node in place.nodes}
        tasks = [asyncio.create_task(_follow(place, node, log, clock, done, own)) for node, log in logs.items()]
        try:
            yield
        finally:
            done.set()
            try:
                await asyncio.wait(tasks, timeout=LAST_READ_BUDGET_S)
            finally:
                for task, log in zip(tasks, logs.values(), strict=True):
                    task.cancel()
                    log.finish(clock())


async def _follow(
    place: ReadsLogs, node: str, log: _TimedLog, clock: Callable[[], int], done: asyncio.Event, own: bool
) -> None:
    offset, begun = 0 if own else -1, False
    while True:
        last, asked_ns = done.is_set(), clock()
        with contextlib.suppress(PlaceError, OSError):  # the output is read once the node's host answers again
            output, offset = await place.read_log(node, offset)
            if output:
                log.feed(output, clock() if begun else None)
            begun = True
        if last:
            return
        pause_s = max(INTERVAL_S, min(PAUSE_S_MAX, 10 * (clock() - asked_ns) / 1e9))
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(pause_s):
                await done.wait()


def _restamped(output: bytes, origin_ns: int) -> bytes:
    """Return a simulated node's log, whose lines start with the simulation's time, on the history's clock."""
    lines, time_ns = [], -1
    for line in output.splitlines():
        if found := _SIMULATED.match(line):
            time_ns, line = round(float(found[1]) * 1e9) - origin_ns, line[found.end() :]
        lines.append(stamped(line, time_ns))
    return b"".join(lines)
