"""Measures whether a service's quorum is a majority of all its nodes, or only of its last group, as Galera's is.

The second kind rightly serves no client when one majority is swapped for another. So does a Raft service with a bug,
and one history cannot tell them apart. A stall is therefore never taken as evidence. The quorum `shrinks` only if

1. a minority still grants a lock after the other nodes were stopped one by one, which no fixed quorum allows; and
2. the same minority grants none when they are paused at once, as a service that ignores its quorum would.

Anything else, including a run that fails, leaves the service bound to serve with every majority.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial

from checker.operations import OPEN
from checker.promises import Quorum
from checker.severity import is_safety
from fencepost.campaigns.locktest.cases.case_scenario import Case, Cause, to_ns
from fencepost.campaigns.locktest.cases.requirements import Evidence
from fencepost.campaigns.locktest.clusters.deposed_leaders import DeposedRound
from fencepost.campaigns.locktest.clusters.faults import PAUSED, Aim, ClusterFault
from fencepost.campaigns.locktest.clusters.restarts import GRACEFUL
from fencepost.campaigns.locktest.clusters.rounds import ClusterScript, Key, Placement, Round, kind_of
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.scenario import Scenario
from nemesis.kinds import PAUSE, STOP
from nemesis.partition_shapes import majority
from nemesis.spec import FaultSpec
from nemesis.step_signals import HEALED

#: How long the minority is asked. A node that leaves says so, so the others wait for no failure detector.
ASK_S = 4
ASK = "minority"
NOTE = (
    "the service's quorum shrinks with its group, so by design it stalls if one majority is swapped for another, and no"
    " case does that; the promise `quorum: fixed` requires every majority to serve"
)


class MinorityRound(Round):
    """Applies the fault's specs in turn, and then asks the target, which is among the nodes that are left."""

    def write(self, placements: Sequence[Placement], delay_s: float) -> None:
        key = Key(self, None, 1)
        lane = self.lane(0)
        *earlier, last = self.fault.specs(self.aim)
        served = key.served_by("warm-up", lane, ())
        for number, spec in enumerate(earlier, 1):
            gone = self._add(f"leave{number}", spec, (served,), until="last" + HEALED)
            served = key.served_by(f"without{number}", lane, (gone,))
        self.script.faults.append(replace(last, id="last", after=(served,), at_ns=0, until=(ASK,), for_ns=to_ns(ASK_S)))
        key.served_by(ASK, lane, ("last",), ASK_S)


def _leaving(aim: Aim) -> tuple[str, ...]:
    """Return the fewest other nodes without which no majority is left."""
    return aim.others[majority(len(aim.nodes)) - 2 :]


LEAVE = ClusterFault(
    "quorum-stop",
    GRACEFUL,
    "nodes are stopped one by one until no majority is left",
    lambda aim: [FaultSpec(STOP, (node,)) for node in _leaving(aim)],
    round=MinorityRound,
)
VANISH = ClusterFault(
    "quorum-pause",
    PAUSED,
    "so many nodes are paused that no majority is left",
    lambda aim: [FaultSpec(PAUSE, _leaving(aim))],
    round=MinorityRound,
)


async def measure(
    subject: LockUnderTest, base: Scenario, aim: Aim, run: Callable[[Case], Awaitable[Evidence]]
) -> Quorum:
    """Return the kind of quorum of the cluster on which `run` runs a case. `aim` should be at its leader."""
    for fault, grants in ((LEAVE, True), (VANISH, False)):
        script = ClusterScript(subject, replace(base, checks=tuple(filter(is_safety, base.checks))))
        script.add_round(fault, aim, ())
        case = Case(fault.row, fault.title, script.scenario(f"cluster.{fault.name}"), cause_of=partial(_cause, fault))
        if _minority_granted(await run(case), len(script.faults)) is not grants:
            return "fixed"
    return "shrinks"


def _cause(fault: ClusterFault, claim: str, _key: str | None) -> Cause:
    return Cause(claim, "cluster", fault=fault.name)


def _minority_granted(evidence: Evidence, planned: int) -> bool | None:
    """Return whether a lock was granted during all `planned` faults; None if none was asked for then."""
    faults = [one for one in evidence.timeline.faults if one.took_effect]
    healing = min((one.healing for one in faults if one.healing is not None), default=OPEN)
    asks = [one for one in evidence.calls(ASK) if one.f == "acquire" and one.index < healing]
    if len(faults) < planned or not asks:
        return None
    return any(one.outcome == "ok" and one.end < healing for one in asks)


def is_swap(fault: ClusterFault, aim: Aim) -> bool:
    """Return whether the point of a fault is that a node which was away must complete a majority."""
    return fault.outage is not None or bool(fault.before(aim)) or issubclass(kind_of(fault), DeposedRound)
