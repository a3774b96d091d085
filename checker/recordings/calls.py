"""The common form of recordings and logs: calls on locks, each timed by its writer's clock."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal

import msgspec

Outcome = Literal["ok", "fail", "info"]


class Call(msgspec.Struct, gc=False):
    """An `acquire` or a `release`, from `began` to `ended` in nanoseconds; `ended` is None if it never returned.

    `writer` identifies the calling process and `by` its thread or task. `grant` is an ID that an acquire shares with
    its release. `lease_s` is None unless both the length and the start of the lease are known.
    """

    writer: int
    by: int
    f: str
    key: str
    began: int
    ended: int | None = None
    outcome: Outcome = "info"
    error: str | None = None
    grant: str | None = None
    lease_s: float | None = None
    #: For a grant: the last time at which its holder showed that it was working.
    last_seen: int | None = None
    #: For a grant without a release: the time by which it was over, if that is known.
    over: int | None = None


@dataclass(frozen=True, slots=True)
class Writer:
    """A process that recorded calls. `last` is the time of its last call, and `exited` that of its exit, if known."""

    description: str
    clock: str
    last: int
    exited: int | None = None


@dataclass(frozen=True, slots=True)
class Clock:
    """A host's clock. Add `to_wall` (ns) to its timestamps to get wall-clock time.

    `unsure` is how much that offset varied during the recording, in ns.
    """

    host: str
    to_wall: int = 0
    unsure: int = 0


@dataclass(frozen=True, slots=True)
class Recording:
    """The calls of all writers, in any order, with their clocks."""

    writers: Sequence[Writer]
    calls: Sequence[Call]
    clocks: Mapping[str, Clock]
    warnings: tuple[str, ...] = ()
    #: Why calls are missing, if some are known to be.
    incomplete: str | None = None
    #: What the reader could not follow. Any doubt rules out the verdict `valid`.
    doubts: tuple[str, ...] = ()
    #: For logs: the number of lines that each rule matched.
    matched: Mapping[str, int] = field(default_factory=dict)
    #: For logs: the hand-overs that rest on an assumption, because the earlier holder logged no release.
    unproven: int = 0

    def to_wall(self, writer: int) -> int:
        """Return the offset (ns) that converts a recorded process's timestamps to wall-clock time."""
        return self.clocks[self.writers[writer].clock].to_wall
