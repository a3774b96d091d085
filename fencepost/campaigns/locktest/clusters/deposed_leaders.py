"""The cluster faults in which a leader accepts writes that it cannot replicate, is replaced, and returns.

It must then discard them. It learns that from the new leader's log or, after many writes, from a snapshot. The harder
case is a snapshot that ends among the stale entries, so there are more of those than of the new leader's. If it returns
to an election instead, its longer log must lose against a newer one. A case counts only if a write went unanswered.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from checker.operations import OPEN, is_answered
from cluster import systems
from fencepost.campaigns.locktest.cases.requirements import BLOCKED_NS, Evidence, Requirement, granted
from fencepost.campaigns.locktest.clusters.faults import ISOLATE, ClusterFault, isolation
from fencepost.campaigns.locktest.clusters.quiet_rounds import QuietRound
from fencepost.campaigns.locktest.clusters.rounds import SNAPSHOT_S, SNAPSHOT_TURNS, Key, Lane
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import KILL
from nemesis.spec import FaultSpec
from nemesis.step_signals import HEALED, STARTED

#: Each stale write stays unanswered, and so needs its own lane. Without threads, that is a process.
FEW_WRITES = 3


class DeposedRound(QuietRound):
    """A round in which clients of the target all acquire one key at the moment of its isolation."""

    #: More than the new leader's writes, so that each of those conflicts with one.
    stale_writes = 30

    def requirements(self) -> Iterator[Requirement]:
        yield self._left_writes
        yield from super().requirements()

    def _outlast(self, spare: Key) -> str:
        key = Key(self, None, 1)
        script = self.script
        shipped = not script.base.is_deployed and script.base.system in systems.names()
        many = _can_crowd(script.subject) and (script.subject.thorough or not shipped)
        # Sessions stay connected, and more of them would fill a server's connection limit for the rest of the case.
        crowd = DeposedRound if script.subject.promises.lease == "session" else self
        numbers = range(1, 1 + (crowd.stale_writes if many else FEW_WRITES))
        self._stale = [key.turns(f"stale{one}", self.lane(0), self.struck) for one in numbers]
        return super()._outlast(spare)

    def _left_writes(self, evidence: Evidence) -> str | None:
        """Require a write that the isolated target neither granted nor rejected at once."""
        healing = next((one.healing for one in evidence.timeline.faults if one.healing is not None), OPEN)
        for call in (one for step in self._stale for one in evidence.calls(step) if one.index < healing):
            if call.completion is None or call.outcome == "info" or call.end > healing:
                return None
            if not is_answered(call) and call.completion.time - call.invoke.time >= BLOCKED_NS:
                return None
        return f"the isolated {self.aim.node} left no write unanswered"


class SnapshotRound(DeposedRound):
    """The same, but the other nodes write enough for a snapshot."""

    stale_writes = 2 * SNAPSHOT_TURNS + 40

    def _outlast(self, spare: Key) -> str:
        key = Key(self, None, 1)
        script = self.script
        turns = key.turns("new-writes", key.rival, self.replaced, SNAPSHOT_TURNS, retry_s=script.timing.patience_s)
        self.awaited.append(key.turns("snapshot", key.rival, (turns,), at_s=SNAPSHOT_S))
        return super()._outlast(spare)


class ElectionRound(DeposedRound):
    """The same, but the target returns to a majority that has no leader, so that nothing has repaired its log.

    Any of the other nodes may have taken over. So some are cut off, and the rest restart as followers.
    """

    def _outlast(self, spare: Key) -> str:
        sides = self.aim.sides()
        kept = self.aim.kept()
        self.ending = spare.turns("parting", self._lane_at(kept[0]), (self.settled, *self.awaited))
        cut = self._cut("isolation", sides.dropped, (self.ending,), until=self._id("answered") + STARTED)
        self.awaited.append(self._add("restart", FaultSpec(KILL, kept), (cut,), until=self.fault_ids[-1] + HEALED))
        return super()._outlast(spare)

    def _depend_on_target(self, spare: Key, lane: Lane, after: tuple[str, ...]) -> str:
        return self._ask_target(spare, lane, self._id("restart") + HEALED)

    def _depended_on_target(self) -> Iterator[Requirement]:
        yield granted(self._id("leads"), f"after an election that needed {self.aim.node}, its client")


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
BY_ELECTION = replace(
    DEPOSED,
    name="deposed-election",
    title="{} is isolated with unreplicated writes, and returns as the others lose their leader",
    # Not prompt: the race that it is known to find was seen with links that return one by one.
    specs=lambda aim: [isolation(aim, [aim.node])],
    round=ElectionRound,
)


def faults(subject: LockUnderTest, *, short: bool) -> list[ClusterFault]:
    if short:
        return [DEPOSED]
    return [DEPOSED, BY_ELECTION, BY_SNAPSHOT] if _can_crowd(subject) else [DEPOSED, BY_ELECTION]


def _can_crowd(subject: LockUnderTest) -> bool:
    """Return whether the lock can have many callers: they need threads, and must not queue for their key afterwards."""
    return "thread" in subject.adapter.usages() and not subject.blocks
