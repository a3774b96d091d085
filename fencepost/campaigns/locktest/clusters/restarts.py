"""The cluster faults that stop nodes as an operator does: a graceful stop, and a rolling restart.

A node that gets SIGTERM runs code that a kill never reaches. It hands over its leadership, closes sessions, and saves
state that it trusts at its next start. That is hardest during writes, when some are stored but not yet applied.

A case counts only if the other nodes served meanwhile, and a stop only if the node exited before SIGKILL.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.cases.requirements import Evidence, Requirement
from fencepost.campaigns.locktest.clusters.failing_links import keep_writing, met_writes
from fencepost.campaigns.locktest.clusters.faults import KILLED, ClusterFault
from fencepost.campaigns.locktest.clusters.pace import Timing
from fencepost.campaigns.locktest.clusters.quiet_rounds import QuietRound
from fencepost.campaigns.locktest.clusters.rounds import MARGIN_S, SNAPSHOT_S, Key, Round
from nemesis import kinds
from nemesis.spec import FaultSpec
from nemesis.step_signals import HEALED

#: The row that these faults add to the table of guarantees.
GRACEFUL = "graceful restart"
#: The writes begin this long before a stop, and hold their lock this long, so that they are too few for a snapshot.
WRITING_S = 0.3
HOLD_S = 0.03


class StopRound(QuietRound):
    def requirements(self) -> Iterator[Requirement]:
        yield _exited_in_time
        yield partial(met_writes, self._id("busy"))
        yield from super().requirements()

    def _strike(self, after: tuple[str, ...], delay_s: float) -> None:
        at_s = delay_s + SNAPSHOT_S - WRITING_S
        keep_writing(self, self.lane(1), after, tuple(self.fault_ids), at_s, HOLD_S)
        super()._strike(after, delay_s)


class RollingRound(Round):
    """Takes each node away in turn, the target first. The fault has one spec for each, in the order of `Aim.nodes`.

    A node stays down until another has granted a lock. The next follows once it has granted one itself.
    """

    sequential = True

    @classmethod
    def timing(cls, usual: Timing, nodes: int) -> Timing:
        each_s = usual.failover_s + usual.restart_s
        return replace(usual, patience_s=nodes * each_s, restart_s=nodes * each_s)

    def requirements(self) -> Iterator[Requirement]:
        for number, node in enumerate(self.aim.nodes, 1):
            yield requirements.granted(self._id(f"without{number}"), f"while {node} was down, a client of another node")
            yield requirements.granted(self._id(f"back{number}"), f"after the restart of {node}, its client")
        yield from super().requirements()

    def _outlast(self, spare: Key) -> str:
        script = self.script
        nodes = self.aim.nodes
        lanes = [self._lane_at(node) for node in nodes]
        self._returns = list[str]()
        for number, id in enumerate(self.fault_ids, 1):
            own = lanes[number - 1]
            other = lanes[number % len(nodes)]
            served = spare.served_by(f"without{number}", other, (id,))
            back = spare.served_by(f"back{number}", own, (served, id + HEALED))
            if self.fault.upgrades and number < len(nodes):  # two releases may apply an expiry differently
                back = spare.turns(f"mixed{number}", own, (back,), at_s=script.expiry_s + MARGIN_S)
            self._returns.append(back)
        settled = spare.turns("lease-passed", lanes[0], self._returns[-1:])
        return spare.turns("over", lanes[0], (settled, *self.awaited))

    def _strike(self, after: tuple[str, ...], delay_s: float) -> None:
        turns = zip(self.fault_ids, self.fault.specs(self.aim), self._returns, strict=True)
        for number, (id, spec, back) in enumerate(turns, 1):
            self._add(id.removesuffix(self.suffix), spec, after, delay_s, until=self._id(f"without{number}"))
            after = (back,)
            delay_s = 0


def _exited_in_time(evidence: Evidence) -> str | None:
    stops = (one.evidence or "" for one in evidence.timeline.faults if one.kind == kinds.STOP)
    return next(
        (requirements.Absent(f"the stop was not graceful: {said}") for said in stops if "SIGKILL" in said), None
    )


STOP = replace(
    KILLED,
    name="stop",
    row=GRACEFUL,
    title="{} is stopped gracefully",
    specs=lambda aim: [FaultSpec(kinds.STOP, (aim.node,))],
    # A container's first process ignores SIGTERM unless it has a handler.
    optional=True,
    target_answers=True,
    round=StopRound,
)
ROLLING = ClusterFault(
    "rolling-restart",
    GRACEFUL,
    "the nodes are stopped and restarted one by one",
    lambda aim: [FaultSpec(kinds.STOP, (node,)) for node in aim.nodes],
    restarts=True,
    untargeted=True,
    target_answers=True,
    round=RollingRound,
)
