"""One client of the workload `steady`: the locks that it holds, and the calls that they need."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from checker.operations import LOST
from cluster.quantities import NS_PER_MS
from workloads.generators.generator import Op

#: The locks that one writer keeps, besides its latest. Each may take a connection from a small pool.
KEPT_MAX = 3
#: The pause before a failed renewal or a refused question is repeated.
RETRY_NS = 1000 * NS_PER_MS


@dataclass(slots=True, eq=False)
class Hold:
    key: str
    grant: dict[str, Any]
    #: When its acquire or its latest renewal began, and when its acquire ended.
    asked_ns: int
    granted_ns: int
    release_ns: int
    renew_ns: int | None = None
    #: Whether its client should ask the library if it still holds the lock.
    check_is_due: bool = False
    #: Whether the ledger enters its key as free after the release.
    is_tracked: bool = False
    releases: int = 0
    #: Whether the lock's former holder is being asked about it.
    is_takeover: bool = False


@dataclass(frozen=True, slots=True)
class Request:
    """An acquire for some client of a node, from `at_ns` on. Unless `on_grant` keeps its grant, that is released."""

    key: str
    wait_ms: int = 0
    at_ns: int = 0
    on_grant: Callable[[Hold], object] | None = None
    #: The name that the call has in the history, and how often the same question has been refused.
    step: str | None = None
    refusals: int = 0


@dataclass(slots=True, eq=False)
class Client:
    thread: int
    is_rival: bool
    #: Known from its first call on.
    node: str | None = None
    #: When it took its last turn, and how many mean intervals it waits for the next.
    turn_ns: int = 0
    intervals: float = 0
    #: When it may make its next call of any kind.
    rested_ns: int = 0
    holds: list[Hold] = field(default_factory=list)
    #: A writer's last grant, which it has not yet decided to keep or to release.
    latest: Hold | None = None
    #: Its open call, when that began, and the request that it serves.
    call: Op | None = None
    called_ns: int = 0
    request: Request | None = None
    calls: int = 0
    is_failing: bool = False
    has_abandoned: bool = False
    #: Whether it must write at once, whatever the rate.
    is_rushed: bool = False
    #: Whether it has yet to be granted a lock in the roll call.
    awaited: bool = False

    def hold_of(self, key: str | None) -> Hold | None:
        return next((hold for hold in self.holds if hold.key == key), None)

    def upkeep(self, now: int, lease_ms: int, *, ending: bool, writes: bool = True) -> Op | None:
        """Return the release, renewal or check that is due, if any."""
        # A new leader should begin with grants, whose loss shows.
        postpones = self.is_failing and not (self.is_rival or ending) and len(self.holds) <= KEPT_MAX + 1
        for hold in self.holds:
            if hold.release_ns <= now:
                if writes and not postpones:
                    return Op(self.thread, "release", hold.key, hold.grant)
            elif writes and hold.renew_ns is not None and hold.renew_ns <= now:
                return Op(self.thread, "renew", hold.key, {**hold.grant, "lease_ms": lease_ms})
        for hold in self.holds:
            if hold.check_is_due and now < hold.release_ns:
                return Op(self.thread, LOST, hold.key, hold.grant)
        return None
