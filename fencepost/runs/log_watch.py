"""Records the lines of the nodes' logs that match `fail_on_log`, for the claim `logs`.

A *message* is the pattern's group `message`, or else the line from the match on, without numbers and node names. What
precedes the match is usually a time. A watch outlives a run, so the next run on its nodes reads what came in between.

A place that can do so keeps matching lines in spite of its log limits. If lines were lost unsearched, or a pattern took
too long, the run records that, and the claim cannot pass.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import re
from collections.abc import AsyncIterator, Callable, Iterator, Sequence

from checker import panics
from checker.claims.log_messages import LOGGED, READ
from checker.events import NEMESIS
from cluster.concurrency import DeadlineError, all_of, within
from cluster.errors import PlaceError
from cluster.log_patterns import LogPattern, plain
from cluster.places.base import Place, ReadsLogs, SupportsLogWatch
from cluster.places.processes import log_limits
from cluster.redaction import redact
from fencepost.runs.log_stamps import LINE_BYTES_MAX

Record = Callable[..., object]

INTERVAL_S = 0.1
LAST_READ_BUDGET_S = 10.0
#: A pattern whose lines all differ must not flood a report, nor hide the matches of another.
MESSAGES_PER_PATTERN_MAX = 10
CHARACTERS_MAX = 300

#: A part of one may lack digits.
_UUID = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"


class LogWatch:
    """Reads the logs of a place's nodes, for one run at a time. Unless `from_start`, it skips their earlier lines."""

    def __init__(self, place: Place, patterns: Sequence[str], *, from_start: bool = True) -> None:
        self._place = place
        self._messages: dict[LogPattern, set[str]] = {LogPattern(text): set() for text in dict.fromkeys(patterns)}
        self._first_offset = 0 if from_start else -1
        self._offsets: dict[str, int] = {}
        self._unfinished: dict[str, bytes] = {}
        self._lines = 0
        #: The nodes whose logs have lost lines that were not searched.
        self._incomplete: set[str] = set()

    @contextlib.asynccontextmanager
    async def recording(self, record: Record) -> AsyncIterator[None]:
        """Record each message once, and finally how much was read."""
        if not self._messages:
            yield
            return
        self._lines = 0
        self._messages = {pattern: set() for pattern in self._messages}
        self._incomplete.clear()
        if isinstance(self._place, SupportsLogWatch):
            for node, pattern in itertools.product(self._place.nodes, self._messages):
                self._place.watch_log(node, pattern.text, pattern.select)
        polls = [asyncio.create_task(self._poll(node, record)) for node in self._place.nodes]
        try:
            yield
        finally:
            for poll in polls:
                poll.cancel()
            problems = []
            try:
                await within(all_of(self._finish(node, record) for node in self._place.nodes), LAST_READ_BUDGET_S)
            except (DeadlineError, PlaceError, OSError) as error:
                problems.append(f"the nodes' logs could not be read to their end: {error}")
            problems += self._omissions()
            doubt = {"error": "; ".join(problems)} if problems else {}
            record(NEMESIS, "info", READ, value={"lines": self._lines, **doubt})

    def _omissions(self) -> Iterator[str]:
        yield from (pattern.problem for pattern in self._messages if pattern.problem)
        if self._incomplete:
            nodes = ", ".join(sorted(self._incomplete))
            yield f"{nodes} logged so much that some lines were not searched; lower the log level"

    async def _poll(self, node: str, record: Record) -> None:
        while True:
            with contextlib.suppress(PlaceError, OSError):  # the output is read once the node's host answers again
                await self._read(node, record)
            await asyncio.sleep(INTERVAL_S)

    async def _finish(self, node: str, record: Record) -> None:
        while await self._read(node, record) >= LINE_BYTES_MAX:  # a place may limit the size of one read
            await asyncio.sleep(0)
        if last := self._unfinished.get(node):  # a node that dies may not end its line
            self._scan(node, last, record)

    async def _read(self, node: str, record: Record) -> int:
        """Scan a node's new output, and return its size in bytes."""
        if not isinstance(self._place, ReadsLogs):
            return 0
        offset = self._offsets.get(node, self._first_offset)
        output, self._offsets[node] = await self._place.read_log(node, offset)
        if offset >= 0 and self._offsets[node] > offset + len(output):  # the file was cut since the last read
            self._incomplete.add(node)
        *lines, rest = (self._unfinished.pop(node, b"") + output).split(b"\n")
        if len(rest) > LINE_BYTES_MAX:
            lines.append(rest)
        else:
            self._unfinished[node] = rest
        for line in lines:
            self._scan(node, line, record)
        return len(output)

    def _scan(self, node: str, raw: bytes, record: Record) -> None:
        line = plain(raw).rstrip()
        if line.startswith(log_limits.NOTICE):
            if log_limits.SEARCHED not in line:
                self._incomplete.add(node)
            return
        self._lines += 1
        if (pattern := next((pattern for pattern in self._messages if pattern.search(line)), None)) is None:
            return
        # A match may begin inside a secret, and a part of one could no longer be masked.
        masked = redact(line)
        text = message = masked
        if match := pattern.search(masked):
            text = masked[match.start() :]
            message = match.groupdict().get("message") or text
        names = "|".join([_UUID, *map(re.escape, self._place.nodes)])
        message = panics.without_numbers(re.sub(rf"\b(?:{names})\b", "N", message))
        known = self._messages[pattern]
        if message not in known and len(known) < MESSAGES_PER_PATTERN_MAX:
            known.add(message)
            record(NEMESIS, "info", LOGGED, value={"node": node, "text": text[:CHARACTERS_MAX], "message": message})
