"""Limits what is stored of a process's output.

Which lines explain a violation is known only after the run, and a loud node would fill the disk before then. So there
are two limits:

1. `Throttle` limits the rate. It drops repetitive lines first, so that an election or a panic survives a flood.
   It first searches them for the patterns that the run watches.
2. No file stays larger than `FILE_BYTES_MAX`. `cut` keeps its start, its end, and the parts that the caller names.

Each omission leaves a line that starts with `NOTICE`.
"""

from __future__ import annotations

import string
import time
from collections import Counter
from collections.abc import Callable, Iterable
from pathlib import Path

FILE_BYTES_MAX = 10_000_000
#: What a cut file keeps of its start, which has the version and the settings, and at least of its end.
EDGE_BYTES = 500_000
#: Output is stored whole until it is `BURST_BYTES` ahead of this rate.
BYTES_PER_S, BURST_BYTES = 200_000, 3_000_000
#: A further allowance for rare messages, and another for rare layouts: with random text, every message is rare.
RESERVE_BYTES = 500_000
#: A line is rare until this many like it have come in one second.
RARE_MAX = 3
#: A watched pattern may match the flood itself.
MATCHES_PER_S_MAX = 100
NOTICE = "[fencepost: "
#: In a notice: the dropped lines were searched for the watched patterns.
SEARCHED = " searched but"

#: Returns those of some whole lines that match a pattern.
Select = Callable[[bytes], list[bytes]]

_NUMBERS = string.hexdigits.encode()
_WORDS = (string.ascii_letters + string.digits + "+/_-").encode()


def message_of(line: bytes) -> bytes:
    """Return a key that lines share if they differ only in numbers. It is cheap enough for every line of a flood."""
    return line.translate(None, _NUMBERS)


def layout_of(line: bytes) -> bytes:
    """Return a line's spaces and punctuation, which random names and IDs do not change."""
    return line.translate(None, _WORDS)


class Throttle:
    """A token bucket for one log. `clock` returns seconds."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._filled_s = self._counted_s = clock()
        #: Negative while rare lines use the reserves.
        self._allowance: float = BURST_BYTES
        self._messages: Counter[bytes] = Counter()
        self._layouts: Counter[bytes] = Counter()
        self._dropped = 0
        #: By pattern. It is replaced as a whole, since another thread may be reading it.
        self._watched: dict[str, Select] = {}
        self._matches: Counter[str] = Counter()
        #: Whether some of the dropped lines were not searched, and whether a notice has said so before.
        self._unsearched = self._warned = False

    def watch(self, pattern: str, select: Select) -> None:
        """Admit the lines that match a pattern from now on, also beyond the limit."""
        self._watched = {**self._watched, pattern: select}

    def admit(self, lines: bytes) -> bytes:
        """Return the part of these whole lines that is stored."""
        now_s = self._clock()
        self._allowance = min(BURST_BYTES, self._allowance + (now_s - self._filled_s) * BYTES_PER_S)
        self._filled_s = now_s
        notice = b""
        if now_s - self._counted_s >= 1:
            self._counted_s = now_s
            self._messages.clear()
            self._layouts.clear()
            self._matches.clear()
            notice = self.notice()
        if len(lines) <= self._allowance:
            self._allowance -= len(lines)
            return notice + lines
        fitting = lines.rfind(b"\n", 0, max(0, int(self._allowance))) + 1
        self._allowance -= fitting
        admitted = notice + lines[:fitting] + self._rare(lines[fitting:])
        self._unsearched |= self._dropped > 0 and not self._watched
        # A reader must learn of the loss even if nothing more is logged.
        return admitted + self.notice() if self._unsearched and not self._warned else admitted

    def notice(self) -> bytes:
        """Return a line that counts the lines dropped since the last such line; nothing if there were none."""
        dropped, self._dropped = self._dropped, 0
        self._warned, self._unsearched = self._unsearched, False
        if not dropped:
            return b""
        searched = "" if self._warned else SEARCHED
        return f"{NOTICE}{dropped:,} lines{searched} not stored; the limit is {BYTES_PER_S // 1000} kB/s]\n".encode()

    def _rare(self, lines: bytes) -> bytes:
        """Return the lines that may use the reserves. Judging each line of a flood would stall the run."""
        messages = message_of(lines).splitlines(keepends=True)
        matches = self._matching(lines)
        if not matches and all(self._messages[message] >= RARE_MAX for message in set(messages)):
            self._dropped += len(messages)
            return b""
        return b"".join(line for line in lines.splitlines(keepends=True) if line in matches or self._admits(line))

    def _matching(self, lines: bytes) -> set[bytes]:
        matches: set[bytes] = set()
        for pattern, select in self._watched.items():
            if (room := MATCHES_PER_S_MAX - self._matches[pattern]) > 0:
                found = select(lines)[:room]
                self._matches[pattern] += len(found)
                matches.update(found)
        return matches

    def _admits(self, line: bytes) -> bool:
        if len(line) > self._allowance + self._reserve_for(line):
            self._dropped += 1
            return False
        self._allowance -= len(line)
        return True

    def _reserve_for(self, line: bytes) -> int:
        message = message_of(line)
        if self._messages[message] >= RARE_MAX:
            return 0
        self._messages[message] += 1
        layout = layout_of(line)
        self._layouts[layout] += 1
        return RESERVE_BYTES if self._layouts[layout] > RARE_MAX else 2 * RESERVE_BYTES


def cut(path: Path, parts: Iterable[range] | None = None) -> int:
    """Shorten a file that is over the limit, and return by how many bytes. Raises OSError.

    It keeps its edges and the byte ranges `parts`, or else as much of its end as fills half of the limit. It is
    rewritten in place, which needs no free space.
    """
    size = path.stat().st_size
    if size <= FILE_BYTES_MAX:
        return 0
    if parts is None:
        parts = [range(size - FILE_BYTES_MAX // 2, size)]
    pieces = []
    position = 0
    with path.open("r+b") as log:
        for part in merged([range(EDGE_BYTES), *parts, range(size - EDGE_BYTES, size)]):
            start, piece = part.start, b""
            if start > 0:
                log.seek(start - 1)
                start += len(log.readline(len(part))) - 1
                piece = f"{NOTICE}{start - position:,} bytes removed; the limit is {FILE_BYTES_MAX:,}]\n".encode()
            lines = log.read(part.stop - start)
            if part.stop < size:
                lines = lines[: lines.rfind(b"\n") + 1]
            pieces += [piece, lines]
            position = start + len(lines)
        log.seek(0)
        log.writelines(pieces)
        return size - log.truncate()


def merged(parts: Iterable[range]) -> list[range]:
    """Return the union of ranges as disjoint ones, in order."""
    union: list[range] = []
    for part in sorted(filter(None, parts), key=lambda part: part.start):
        if union and part.start <= union[-1].stop:
            union[-1] = range(union[-1].start, max(union[-1].stop, part.stop))
        else:
            union.append(part)
    return union
