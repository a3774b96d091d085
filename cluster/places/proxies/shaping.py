"""Delays, throttles, corrupts, duplicates and reorders the bytes in one direction of a proxied connection.

The logic is pure: it takes the time (seconds on any monotonic clock) and returns the chunks that are due. A TCP stream
has no packets to lose or swap, so network faults appear as timing: latency (`delay_ms`), limited bandwidth (`rate`),
retransmissions that delay everything behind them (`loss`), and an oversized chunk that blocks the stream (`largest`, as
when path MTU discovery fails).

TCP never duplicates or reorders data, but protocols that reconnect and retry do, and so do datagram transports. These
faults apply to whole frames, for systems that use frames. A connection's first frame identifies the sender and is left
alone.
"""

from __future__ import annotations

import random
import struct
from collections import deque
from dataclasses import dataclass

from cluster.places.fault_values import Shaping

#: The queue size for each direction of a connection, as in a router. When it is full, the sender is not read.
QUEUE_BYTES_MAX = 256 * 1024

#: How long a frame that is being reordered waits for a later one to overtake it.
OVERTAKE_S = 0.05

#: A longer frame means that the stream is not framed as expected. The rest of it is then passed on unparsed.
FRAME_BYTES_MAX = 64 * 1024 * 1024

#: Linux's initial retransmission timeout, which doubles on each attempt. Fast retransmit is ignored, because it needs
#: later traffic and nodes mostly send a little and wait.
RETRANSMISSION_S = 0.2
#: The longest retransmission timeout. Connections that are silent for longer time out anyway.
RETRANSMISSION_S_MAX = 6.4

PLAIN = Shaping()

_LENGTH = struct.Struct(">I")


@dataclass(slots=True)
class LinkCounters:
    """A link's counters of forwarded bytes and injected faults."""

    forwarded_bytes: int = 0
    duplicated: int = 0
    reordered: int = 0
    corrupted: int = 0
    lost: int = 0


class Frames:
    """Tracks a stream's frame boundaries from its start, so that it can be split into frames at any time."""

    def __init__(self) -> None:
        self._buffer = bytearray()  # the current frame, from its start
        self._passed = 0  # the bytes of it that were already returned
        self._lost = False
        self._first = True

    def feed(self, data: bytes, *, whole: bool) -> list[tuple[bytes, bool]]:
        """Split data at frame boundaries, and return (chunk, flag) pairs.

        The flag is true for a complete frame other than the stream's first, which may be duplicated or reordered. With
        `whole`, a partial frame is held back until it is complete.
        """
        if self._lost:
            return [(data, False)]
        self._buffer += data
        pieces: list[tuple[bytes, bool]] = []
        while (end := self._frame_end()) is not None:
            later = self._passed == 0 and not self._first
            pieces.append((bytes(self._buffer[self._passed : end]), later))
            del self._buffer[:end]
            self._passed, self._first = 0, False
        if (self._lost or not whole) and len(self._buffer) > self._passed:
            pieces.append((bytes(self._buffer[self._passed :]), False))
            self._passed = len(self._buffer)
        return pieces

    def _frame_end(self) -> int | None:
        if len(self._buffer) < _LENGTH.size:
            return None
        end = int(_LENGTH.unpack_from(self._buffer)[0]) + _LENGTH.size
        self._lost = end > FRAME_BYTES_MAX
        return end if not self._lost and len(self._buffer) >= end else None


class Flow:
    """The queue for one direction of one connection. `framed` means that the stream consists of frames."""

    def __init__(self, draws: random.Random, tally: LinkCounters, *, framed: bool) -> None:
        self._draws = draws
        self._tally = tally
        self._frames = Frames() if framed else None
        self._queue: deque[tuple[float, bytes]] = deque()
        self._overtaken: tuple[float, bytes] | None = None
        self._line_free_at = 0.0
        self._last_due = 0.0
        self.waiting_bytes = 0
        #: Whether an oversized chunk blocks the stream.
        self.stuck = False

    @property
    def empty(self) -> bool:
        return not self._queue and self._overtaken is None

    @property
    def full(self) -> bool:
        return self.waiting_bytes >= QUEUE_BYTES_MAX

    def next_due(self) -> float | None:
        """Return when the next queued chunk is due, or None if there is none or the stream is stuck."""
        if self.stuck:
            return None
        waiting = self._queue[0] if self._queue else self._overtaken
        return None if waiting is None else waiting[0]

    def push(self, now: float, data: bytes, shaping: Shaping) -> None:
        if self._frames is None:
            self._pass(now, data, shaping)
            return
        touched = shaping.duplicate > 0 or shaping.reorder > 0
        for piece, whole in self._frames.feed(data, whole=touched):
            if touched and whole:
                self._pass_frame(now, piece, shaping)
            else:
                self._pass(now, piece, shaping)

    def pop(self, now: float) -> list[bytes]:
        """Remove and return the chunks that are due, in delivery order."""
        if self.stuck:
            return []
        pieces = []
        while self._queue and self._queue[0][0] <= now:
            pieces.append(self._queue.popleft()[1])
        if self._overtaken is not None and self._overtaken[0] <= now and not self._queue:
            pieces.append(self._overtaken[1])
            self._overtaken = None
        self.waiting_bytes -= sum(map(len, pieces))
        return pieces

    def make_all_due(self, now: float) -> None:
        """Make all queued chunks due now, because the link's shaping has changed."""
        self.stuck = False
        self._queue = deque((now, piece) for _, piece in self._queue)
        if self._overtaken is not None:
            self._queue.append((now, self._overtaken[1]))
            self._overtaken = None
        if self._frames is not None:
            self._queue.extend((now, piece) for piece, _ in self._frames.feed(b"", whole=False))
        self.waiting_bytes = sum(len(piece) for _, piece in self._queue)
        self._line_free_at = self._last_due = now

    def _pass_frame(self, now: float, frame: bytes, shaping: Shaping) -> None:
        twice = self._draws.random() < shaping.duplicate
        self._tally.duplicated += twice
        if self._overtaken is None and self._draws.random() < shaping.reorder:
            self._overtaken = now + OVERTAKE_S, frame * (1 + twice)
            self.waiting_bytes += len(self._overtaken[1])
            return
        self._pass(now, frame * (1 + twice), shaping)
        if self._overtaken is not None:
            (_, overtaken), self._overtaken = self._overtaken, None
            self.waiting_bytes -= len(overtaken)
            self._tally.reordered += 1
            self._pass(now, overtaken, shaping)

    def _pass(self, now: float, piece: bytes, shaping: Shaping) -> None:
        if shaping.corrupt and self._draws.random() < shaping.corrupt:
            piece = self._corrupted(piece)
        self.stuck = self.stuck or (shaping.largest is not None and len(piece) > shaping.largest)
        low_ms, high_ms = shaping.delay_ms
        leaves = now
        if shaping.rate is not None:
            self._line_free_at = max(self._line_free_at, now) + len(piece) / shaping.rate
            leaves = self._line_free_at
        if shaping.loss:
            leaves += self._retransmission_delay_s(shaping.loss)
        # A stream stays in order: a chunk with a shorter delay is delivered right after its predecessor.
        self._last_due = max(self._last_due, leaves + self._draws.uniform(low_ms, high_ms) / 1000)
        self._queue.append((self._last_due, piece))
        self.waiting_bytes += len(piece)

    def _retransmission_delay_s(self, loss: float) -> float:
        """Draw a chunk's delay in seconds from repeated loss and retransmission."""
        late_s, wait_s = 0.0, RETRANSMISSION_S
        while wait_s <= RETRANSMISSION_S_MAX and self._draws.random() < loss:
            self._tally.lost += 1
            late_s += wait_s
            wait_s *= 2
        return late_s

    def _corrupted(self, piece: bytes) -> bytes:
        """Flip one random bit. TCP's checksum catches most corruption in transit, but not in middleboxes or memory."""
        self._tally.corrupted += 1
        changed = bytearray(piece)
        changed[self._draws.randrange(len(piece))] ^= 1 << self._draws.randrange(8)
        return bytes(changed)
