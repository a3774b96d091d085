"""Copies the output of nodes and clients to timed logs, with each line's time on the history's clock.

A node's own timestamps are of no use here: they have any format or none, and the nemesis shifts its clock. A line is
stamped when the harness first sees it, which is up to `INTERVAL_S` after the node has flushed it.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path

from cluster.concurrency import DeadlineError, all_of, within
from cluster.errors import PlaceError
from cluster.libraries.clients import LibraryClients
from cluster.places.base import Place, ReadsLogs, SupportsNodeInspection
from cluster.places.processes.node_log import append_to
from cluster.redaction import StreamRedactor
from fencepost.basics.run_folder import RunFolder
from fencepost.results.entries.node_logs import stamped

INTERVAL_S = 0.05
#: How early a timer may fire.
TIMER_SLACK_S = 0.001
#: A read from another host takes time, so it is followed by a pause ten times as long, up to this.
PAUSE_S_MAX = 0.5
#: How long the end of a run waits for the last lines. A host that is down must not delay it.
LAST_READ_BUDGET_S = 1.0
#: Output without a line break is stored as a line once it is this long.
LINE_BYTES_MAX = 64 * 1024

_SIMULATED = re.compile(rb"(\d+\.\d+) node=\S+ ")


class _TimedLog:
    """Appends a stream of output to a file, as lines that start with their time in seconds."""

    def __init__(self, path: Path, clock: Callable[[], int]) -> None:
        self._path, self._clock = path, clock
        self._unfinished = b""
        self._redactor = StreamRedactor()  # the logs on SSH hosts are not masked

    def feed(self, output: bytes, earlier: bool) -> None:
        """Store the lines that `output` completes. Those that are `earlier` than the history get no time."""
        *lines, self._unfinished = (self._unfinished + self._redactor.feed(output)).split(b"\n")
        if len(self._unfinished) > LINE_BYTES_MAX:
            lines, self._unfinished = [*lines, self._unfinished], b""
        self._write(lines, None if earlier else self._clock())

    def close(self) -> None:
        self._write((self._unfinished + self._redactor.finish()).splitlines(), self._clock())

    def _write(self, lines: list[bytes], time_ns: int | None) -> None:
        if lines:
            _append(self._path, b"".join(stamped(line, time_ns) for line in lines))


def _append(path: Path, data: bytes) -> None:
    with contextlib.suppress(OSError):  # a full disk loses only log lines
        try:
            append_to(path, data)
        except FileNotFoundError:
            path.parent.mkdir(parents=True, exist_ok=True)
            append_to(path, data)


#: Receives a piece of a node's output, and whether that is older than the listener.
Listener = Callable[[bytes, bool], object]


class _NodeFollower:
    """Reads one node's output for as long as any run listens."""

    def __init__(self, place: ReadsLogs, node: str) -> None:
        self._place, self._node = place, node
        self._listeners: list[Listener] = []
        self._offset, self._begun = -1, False
        self._reading = asyncio.Lock()

    @contextlib.contextmanager
    def listening(self, listener: Listener, *, from_start: bool) -> Iterator[None]:
        if not self._listeners:
            self._offset, self._begun = 0 if from_start else -1, False
            self._polling = asyncio.create_task(self._poll())
        self._listeners.append(listener)
        try:
            yield
        finally:
            self._listeners.remove(listener)
            if not self._listeners:
                self._polling.cancel()

    async def read(self) -> None:
        async with self._reading:
            with contextlib.suppress(PlaceError, OSError):  # the output is read once the node's host answers again
                output, self._offset = await self._place.read_log(self._node, self._offset)
                for listener in self._listeners if output else ():
                    listener(output, not self._begun)
                self._begun = True

    async def _poll(self) -> None:
        time = asyncio.get_running_loop().time
        while True:
            asked_s = time()
            await self.read()
            # All nodes are read at the same moments, because waking the loop costs more than a read.
            until_next_s = INTERVAL_S - (time() + TIMER_SLACK_S) % INTERVAL_S + TIMER_SLACK_S
            await asyncio.sleep(max(until_next_s, min(PAUSE_S_MAX, 10 * (time() - asked_s))))


class LogFollower:
    """Reads the output of a place's nodes once for all the runs that share them."""

    def __init__(self, place: Place) -> None:
        self.place = place
        self.nodes = {node: _NodeFollower(place, node) for node in place.nodes} if isinstance(place, ReadsLogs) else {}


@contextlib.asynccontextmanager
async def following(
    logs: LogFollower, folder: RunFolder, clock: Callable[[], int], *, own: bool
) -> AsyncIterator[None]:
    """Stamp what the nodes log inside the block. Their earlier output is included only if they are the run's `own`."""
    place = logs.place
    if not isinstance(place, ReadsLogs):
        yield
    elif isinstance(place, SupportsNodeInspection):  # timers for polling would change a simulated run
        origin_ns = round(asyncio.get_running_loop().time() * 1e9) - clock()
        yield
        for node in place.nodes:
            _append(folder.timed_log(node), _restamped((await place.read_log(node, 0))[0], origin_ns))
    else:
        with contextlib.ExitStack() as stack:
            for node, follower in logs.nodes.items():
                log = stack.enter_context(contextlib.closing(_TimedLog(folder.timed_log(node), clock)))
                stack.enter_context(follower.listening(log.feed, from_start=own))
            try:
                yield
            finally:
                with contextlib.suppress(DeadlineError):
                    await within(all_of(one.read() for one in logs.nodes.values()), LAST_READ_BUDGET_S)


@contextlib.contextmanager
def following_clients(clients: LibraryClients | None, folder: RunFolder, clock: Callable[[], int]) -> Iterator[None]:
    """Stamp what the clients log inside the block. What they logged while they started gets the time 0."""
    if clients is None:
        yield
        return

    def store(name: str, output: bytes, time_ns: int) -> None:
        _append(folder.timed_client_log(name), b"".join(stamped(line, time_ns) for line in output.splitlines()))

    for file in sorted(folder.path.glob("clients/*.log")):
        with contextlib.suppress(OSError):
            if output := file.read_bytes():
                store(file.stem, output, 0)
    clients.on_output = lambda name, output: store(name, output, clock())
    try:
        yield
    finally:
        clients.on_output = lambda *_: None


def _restamped(output: bytes, origin_ns: int) -> bytes:
    """Return a simulated node's log, whose lines start with the simulation's time, on the history's clock."""
    lines, time_ns = [], -1
    for line in output.splitlines():
        if found := _SIMULATED.match(line):
            time_ns, line = round(float(found[1]) * 1e9) - origin_ns, line[found.end() :]
        lines.append(stamped(line, time_ns))
    return b"".join(lines)
