"""The values that places exchange with their agents, whose image has only the standard library."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple


class Link(NamedTuple):
    """A one-way network link from one node to another."""

    source: str
    target: str

    @property
    def reverse(self) -> Link:
        return Link(self.target, self.source)


class PortCut(NamedTuple):
    """A cut of the traffic to and from one port on a link."""

    link: Link
    port: str


@dataclass(frozen=True, slots=True)
class Shaping:
    """The impairments of one link.

    - `delay_ms`: the range of delays for each chunk of data. Chunks stay in order.
    - `rate`: the bandwidth in bytes per second, or None for no limit.
    - `stall`: existing connections carry no more data; new ones work.
    - `largest`: a larger chunk is blocked, with everything after it on its connection.
    - `duplicate`, `reorder`: the fraction of whole frames affected. The system needs Feature.FRAMES.
    - `corrupt`: the fraction of chunks with a flipped bit.
    - `loss`: the fraction of packets lost. Without real packets, chunks are delayed as by TCP retransmission.
    """

    delay_ms: tuple[int, int] = (0, 0)
    rate: int | None = None
    stall: bool = False
    largest: int | None = None
    duplicate: float = 0.0
    reorder: float = 0.0
    corrupt: float = 0.0
    loss: float = 0.0

    def __or__(self, other: Shaping) -> Shaping:
        """Combine the impairments of two faults on the same link."""
        return Shaping(
            (self.delay_ms[0] + other.delay_ms[0], self.delay_ms[1] + other.delay_ms[1]),
            _least(self.rate, other.rate),
            self.stall or other.stall,
            _least(self.largest, other.largest),
            1 - (1 - self.duplicate) * (1 - other.duplicate),
            1 - (1 - self.reorder) * (1 - other.reorder),
            1 - (1 - self.corrupt) * (1 - other.corrupt),
            1 - (1 - self.loss) * (1 - other.loss),
        )


def _least(left: int | None, right: int | None) -> int | None:
    return right if left is None else left if right is None else min(left, right)


class LinkCounts(NamedTuple):
    """A link's cumulative counters, as evidence for shaping that probes cannot show. `held_bytes` is the current
    backlog."""

    forwarded_bytes: int
    held_bytes: int
    duplicated: int
    reordered: int
    corrupted: int
    lost: int


class ClockOffset(NamedTuple):
    """How far a wall clock was ahead of the true time, at the true time `at_ns`."""

    at_ns: int
    offset_ns: int
