"""The cluster faults in which nodes that share a store take over one another's locks. None needs to know a leader.

A node that has lost its store learns that from its next write, so `store-lost` gives it none to make. Its clients only
keep their locks, on enough keys that the node owns one, until a client of another node has got one of them.

The other cases disturb the links to the store while the locks change their owner.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cache

from checker.bounds import SETTLE_NS
from checker.timeline import NANOSECONDS
from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.cases.requirements import Evidence, Requirement
from fencepost.campaigns.locktest.clusters import lock_states
from fencepost.campaigns.locktest.clusters.faults import KILLED, ClusterFault, prompt
from fencepost.campaigns.locktest.clusters.rounds import MARGIN_S, Key, Placement, Round
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.scenario import Scenario
from nemesis.kinds import DELAY, PARTITION, RESET, STALL
from nemesis.spec import FaultSpec

#: The row that these faults add to the table of guarantees.
TAKEOVER = "takeover"
#: Another node's statement fits between any two of a takeover, and common timeouts still allow for several.
DELAY_MS = 50
#: Without threads, each key takes three processes.
FEW_COPIES = 2


class TakeoverRound(Round):
    """A round whose fault slows a takeover, so that its length says nothing about the service."""

    measures_failover = False


class UnawareRound(TakeoverRound):
    """A round in which no client makes the target write until one of its clients' locks has a new holder."""

    @classmethod
    def placements(cls, usual: list[Placement], subject: LockUnderTest) -> list[Placement]:
        copies = lock_states.SHARDED_COPIES if "thread" in subject.adapter.usages() else FEW_COPIES
        return [Placement(lock_states.HELD, inside=True), *[Placement(lock_states.TAKEN_OVER, inside=True)] * copies]

    def requirements(self) -> Iterator[Requirement]:
        yield self._changed_holder

    def _rivals(self) -> tuple[str, ...]:
        return tuple(key.id("rival") for key in self.keys)

    def _changed_holder(self, evidence: Evidence) -> str | None:
        if all(requirements.granted_in_fault(step, "")(evidence) for step in self._rivals()):
            return requirements.Absent(f"no lock that was kept through {self.aim.node} got a new holder")
        return None

    def _outlast(self, spare: Key) -> str:
        script = self.script
        lane = spare.rival
        taken = spare.turns("taken", lane, self.struck, at_s=script.timing.patience_s, until=self._rivals())
        asked = spare.turns("lease-passed", lane, (taken,), at_s=script.expiry_s + MARGIN_S)
        return spare.turns("over", lane, (asked,))


def faults(base: Scenario, subject: LockUnderTest) -> list[ClusterFault]:
    """Return the faults for a cluster of several nodes; none unless they have a store."""
    if not base.stores():
        return []
    lost, *others = _of_backends(tuple(base.backends()))
    return [lost, *others] if lock_states.TAKEN_OVER.applies(subject) else others


@cache  # a fault is compared by identity
def _of_backends(backends: tuple[str, ...]) -> tuple[ClusterFault, ...]:
    def outward(nodes: Sequence[str]) -> tuple[tuple[str, str], ...]:
        return tuple(sorted((node, backend) for node in nodes for backend in backends))

    def both_ways(nodes: Sequence[str]) -> tuple[tuple[str, str], ...]:
        return tuple(sorted([*outward(nodes), *((backend, node) for node, backend in outward(nodes))]))

    lost = ClusterFault(
        "store-lost",
        TAKEOVER,
        "{} is cut off from the store until one of its locks has a new holder",
        lambda aim: [prompt(FaultSpec(PARTITION, cuts=both_ways([aim.node])))],
        deposes=True,
        # The target may pass its clients' calls on, or need no store for them.
        optional=True,
        # It may take its locks back, with what it had cached about them.
        aftermath_s=SETTLE_NS / NANOSECONDS,
        first_role=True,
        early=True,
        round=UnawareRound,
    )
    stall = ClusterFault(
        "takeover-stall",
        TAKEOVER,
        "a node's requests reach the store only after the others have taken over",
        lambda aim: [FaultSpec(STALL, cuts=outward([aim.node]))],
        deposes=True,
        untargeted=True,
        # The node may send nothing to the store, or keep no connection to it.
        optional=True,
        round=TakeoverRound,
    )
    delay = FaultSpec(DELAY, options=(("delay", (DELAY_MS, DELAY_MS)),))
    slow = replace(
        stall,
        name="takeover-slow",
        title="a node is killed while the others have slow links to the store",
        specs=lambda aim: [replace(delay, cuts=both_ways(aim.others)), *KILLED.specs(aim)],
        silences=True,
        restarts=True,
    )
    resets = FaultSpec(RESET, options=(("interval", (20, 400)),))
    reset = replace(
        slow,
        name="takeover-reset",
        title="a node is killed while the others' connections to the store are reset repeatedly",
        specs=lambda aim: [replace(resets, cuts=outward(aim.others)), *KILLED.specs(aim)],
    )
    return lost, stall, slow, reset
