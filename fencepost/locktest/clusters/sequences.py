"""Builds a round of several faults that follow one another on a timer, with no wait for recovery in between.

Half of the public bugs in replicated services need two triggers, such as a crash of a node that is still catching up
after a partition. A case that waits for the service after each fault never combines them.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from fencepost.locktest.cases.case_scenario import to_ns
from fencepost.locktest.clusters.failing_links import BusyRound
from fencepost.locktest.clusters.faults import ClusterFault
from fencepost.locktest.clusters.pace import Timing
from fencepost.locktest.clusters.rounds import MARGIN_S, Key
from nemesis.spec import FaultSpec
from nemesis.step_signals import HEALED, STARTED

#: No sequence takes longer from its first fault to the end of its last, apart from the time to verify them.
SEQUENCE_S_MAX = 40


class Move(NamedTuple):
    """One fault of a sequence. It starts `gap_s` after the previous one has, and lasts `for_s`."""

    spec: FaultSpec
    gap_s: float
    for_s: float


class SequenceRound(BusyRound):
    """A round whose specs have their own `at_ns` and `for_ns`. A client of the first target writes throughout."""

    sequential = True

    @classmethod
    def timing(cls, usual: Timing, nodes: int) -> Timing:
        longer_s = usual.failover_s + SEQUENCE_S_MAX
        return replace(usual, patience_s=longer_s, restart_s=usual.restart_s + SEQUENCE_S_MAX)

    def _outlast(self, spare: Key) -> str:
        self._keep_busy()
        healed, lane = tuple(id + HEALED for id in self.fault_ids), spare.rival
        served = spare.served_by("served", lane, healed)
        return spare.turns("over", lane, (spare.turns("lease-passed", lane, (served,), at_s=MARGIN_S),))

    def _strike(self, after: tuple[str, ...], delay_s: float) -> None:
        for id, spec in zip(self.fault_ids, self.fault.specs(self.aim), strict=True):
            self.script.faults.append(replace(spec, id=id, after=after, at_ns=(spec.at_ns or 0) + to_ns(delay_s)))
            after, delay_s = (id + STARTED,), 0


def fault_of(moves: Sequence[Move], *, target_answers: bool) -> ClusterFault:
    specs = [replace(one.spec, at_ns=to_ns(one.gap_s), for_ns=to_ns(one.for_s)) for one in moves]
    title = "faults follow one another"
    return ClusterFault(
        "sequence", "sequence", title, lambda _: specs, target_answers=target_answers, round=SequenceRound
    )
