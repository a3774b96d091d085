"""The cluster faults that run the commands which an adapter declares: transfers, membership changes, and any others."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from cluster import container_spec
from cluster.container_spec import REMOVE_MEMBER
from fencepost.campaigns.locktest.cases.requirements import Evidence, Requirement
from fencepost.campaigns.locktest.clusters.deposed_leaders import DEPOSED, DeposedRound
from fencepost.campaigns.locktest.clusters.failing_links import BusyRound
from fencepost.campaigns.locktest.clusters.faults import ClusterFault
from fencepost.campaigns.locktest.clusters.rounds import Key
from fencepost.scenario import Scenario, fault_plan
from nemesis import kinds
from nemesis.spec import FaultSpec

#: The rows that these faults add to the table of guarantees. Any other command has a row with its name.
MOVED, MEMBERS = "leadership moved", "member removed"


def spec(name: str, inside: str, **options: str) -> FaultSpec:
    """Return the fault that runs a command in a node."""
    return FaultSpec(kinds.COMMAND, (inside,), options=tuple(sorted({"name": name, **options}.items())))


class InterruptedRound(DeposedRound):
    """A round in which the isolated leader is told to hand over to a node that it cannot reach."""

    def requirements(self) -> Iterator[Requirement]:
        yield self._still_led
        yield from super().requirements()

    def _outlast(self, spare: Key) -> str:
        command = spec(container_spec.TRANSFER, self.aim.node, node=self.aim.others[0], outcome="any")
        self.awaited.append(self._add("transfer", command, self.struck))
        return super()._outlast(spare)

    def _still_led(self, evidence: Evidence) -> str | None:
        timeline = evidence.timeline
        start_s = next((one.start_s for one in timeline.faults if one.kind == kinds.COMMAND), 0)
        leader = next((one.node for one in reversed(timeline.leaders) if one.time_s <= start_s), None)
        return None if leader == self.aim.node else f"{self.aim.node} no longer led when it was told to hand over"


TRANSFER = ClusterFault(
    kinds.TRANSFER,
    MOVED,
    "the leadership is transferred repeatedly",
    lambda _: [FaultSpec(kinds.TRANSFER, "follower", options=(("interval", (200, 800)),))],
    for_s=4,
    min_s=4,
    untargeted=True,
    target_answers=True,
    round=BusyRound,
)
INTERRUPTED = replace(
    DEPOSED,
    name="transfer-interrupted",
    row=MOVED,
    title="{} is deposed while it hands over, returns, and must lead",
    round=InterruptedRound,
)
MEMBERSHIP = ClusterFault(
    kinds.MEMBERSHIP,
    MEMBERS,
    "{} is removed from the cluster and added again",
    lambda aim: [FaultSpec(kinds.MEMBERSHIP, (aim.node,))],
    deposes=True,
    restarts=True,
    target_answers=True,
)


def _declared(base: Scenario) -> list[str]:
    return [] if base.deployment is None else [name for name, _ in base.deployment.commands]


def _transfers(base: Scenario) -> bool:
    return container_spec.TRANSFER in _declared(base) and fault_plan.has_leader(base)


def faults(base: Scenario) -> list[ClusterFault]:
    """Return a fault for each command of the cluster `base`."""
    found = [TRANSFER] if _transfers(base) else []
    if REMOVE_MEMBER in _declared(base):
        found.append(MEMBERSHIP)
    return [*found, *map(_of, fault_plan.commands(base))]


def interrupted(base: Scenario) -> list[ClusterFault]:
    return [INTERRUPTED] if _transfers(base) else []


def _of(name: str) -> ClusterFault:
    return ClusterFault(
        f"command-{name}",
        f"command {name}",
        f"the command {name} runs on {{}}",
        lambda aim: [spec(name, aim.node)],
        for_s=1,
        # A compaction needs something to compact.
        restarts=True,
        target_answers=True,
        round=BusyRound,
    )
