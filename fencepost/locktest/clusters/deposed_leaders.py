"""The cluster faults in which a leader accepts writes that it cannot replicate, is replaced, and returns.

It must then discard them. It learns that from the new leader's log or, after many writes, from a snapshot. The harder
case is a snapshot that ends among the stale entries, so there are more of those than of the new leader's.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from checker import operations
from checker.operations import OPEN
from fencepost.locktest.cases.requirements import BLOCKED_NS, Evidence, Requirement
from fencepost.locktest.clusters.faults import ISOLATE, ClusterFault
from fencepost.locktest.clusters.quiet_rounds import SNAPSHOT_S, QuietRound
from fencepost.locktest.clusters.rounds import SNAPSHOT_TURNS, Key
from fencepost.locktest.lock_under_test import LockUnderTest


class DeposedRound(QuietRound):
    """A round in which clients of the target all acquire one key at the moment of its isolation."""

    #: Each of these calls stays unanswered, and so needs its own lane.
    stale_writes = 3

    def requirements(self) -> Iterator[Requirement]:
        yield self._left_writes
        yield from super().requirements()

    def _outlast(self, spare: Key) -> str:
        key = Key(self, None, 1)
        self._stale = [key.turns(f"stale{one}", self.lane(0), self.struck) for one in range(1, self.stale_writes + 1)]
        return super()._outlast(spare)

    def _left_writes(self, evidence: Evidence) -> str | None:
        """Require a write that the isolated target neither granted nor rejected at once."""
        healing = next((one.healing for one in evidence.timeline.faults if one.healing is not None), OPEN)
        for call in (one for step in self._stale for one in evidence.calls(step) if one.index < healing):
            if call.completion is None or call.outcome == "info" or call.end > healing:
                return None
            if (
                call.outcome != "ok"
                and not operations.refused(call)
                and call.completion.time - call.invoke.time >= BLOCKED_NS
            ):
                return None
        return f"the isolated {self.aim.node} left no write unanswered"


class SnapshotRound(DeposedRound):
    """The same, but the other nodes write enough for a snapshot."""

    stale_writes = 2 * SNAPSHOT_TURNS + 40

    def _outlast(self, spare: Key) -> str:
        key, script = Key(self, None, 1), self.script
        turns = key.turns("new-writes", key.rival, self.replaced, SNAPSHOT_TURNS, retry_s=script.timing.patience_s)
        self.awaited.append(key.turns("snapshot", key.rival, (turns,), at_s=SNAPSHOT_S))
        return super()._outlast(spare)


DEPOSED = replace(
    ISOLATE,
    name="deposed",
    title="{} is isolated with unreplicated writes, returns, and must lead",
    # A client may avoid the isolated node, and a follower may reject writes at once.
    optional=True,
    restarts=True,
    target_answers=True,
    first_role=True,
    round=DeposedRound,
)
BY_SNAPSHOT = replace(
    DEPOSED,
    name="deposed-snapshot",
    title="{} is isolated with unreplicated writes, returns after a snapshot, and must lead",
    round=SnapshotRound,
)


def faults(subject: LockUnderTest, *, short: bool) -> list[ClusterFault]:
    """Return the faults for a lock. Its many callers need threads, and must not queue for their key afterwards."""
    crowd = "thread" in subject.adapter.usages() and not subject.blocks and not short
    return [DEPOSED, *[BY_SNAPSHOT] * crowd]
