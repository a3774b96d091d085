"""The cluster faults that break a node's links again and again, while clients contend for locks.

A single cut mostly finds a link idle. Repeated ones also meet a write that is half replicated, a node that is catching
up after the previous cut, and an election. A case counts only if a client of the node was writing.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from checker.operations import OPEN
from fencepost.campaigns.locktest.cases.requirements import Evidence, Requirement
from fencepost.campaigns.locktest.clusters import lock_states
from fencepost.campaigns.locktest.clusters.faults import ClusterFault
from fencepost.campaigns.locktest.clusters.rounds import Key, Lane, Placement, Round
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis import kinds
from nemesis.spec import FaultSpec
from nemesis.step_signals import HEALED

#: The row that these faults add to the table of guarantees.
FAILING = "links fail"
#: The writes of one client that never pauses end with the fault, not with this count.
TURNS_MAX = 2000


class BusyRound(Round):
    """A round in which a client of the target writes without a pause, beside the clients that contend."""

    @classmethod
    def placements(cls, usual: list[Placement], subject: LockUnderTest) -> list[Placement]:
        contended = Placement(lock_states.CONTENDED, inside=True)
        return list(dict.fromkeys([*usual, contended] if subject.promises.permits == 1 else usual))

    def requirements(self) -> Iterator[Requirement]:
        yield partial(met_writes, self._id("busy"))
        yield from super().requirements()

    def _outlast(self, spare: Key) -> str:
        self._keep_busy()
        return super()._outlast(spare)

    def _keep_busy(self) -> None:
        keep_writing(self, self.lane(0), self.warm, until=tuple(id + HEALED for id in self.fault_ids[-1:]))


def keep_writing(
    round: Round, lane: Lane, after: tuple[str, ...], until: tuple[str, ...], at_s: float = 0, hold_s: float = 0
) -> None:
    """Add the step `busy`, which takes turns on a key of its own."""
    busy = Key(round, None, 1)
    script = round.script
    # Some libraries raise if the lease has ended, however often the release is retried.
    retry_s = script.expiry_s if script.subject.promises.lease == "ends" else script.fault_s + script.recovery_s
    busy.turns("busy", lane, after, TURNS_MAX, at_s=at_s, hold_s=hold_s, retry_s=retry_s, until=until)


def met_writes(step: str, evidence: Evidence) -> str | None:
    """Require that the step was granted locks, and was still calling when the fault had begun."""
    start = min((one.start for one in evidence.timeline.faults), default=OPEN)
    calls = evidence.calls(step)
    # `end` is open for a call of unknown outcome, even if it returned before the fault.
    during = any(one.completion is None or one.completion.index > start for one in calls)
    met = during and any(one.outcome == "ok" for one in calls)
    return None if met else "no client was writing during the fault"


RESET = ClusterFault(
    "reset",
    FAILING,
    "the connections of {} are reset repeatedly",
    lambda aim: [FaultSpec(kinds.RESET, (aim.node,), options=(("interval", (20, 400)),))],
    for_s=4,
    min_s=4,
    # Independent servers have no connections to one another.
    optional=True,
    target_answers=True,
    round=BusyRound,
)
#: Some of its cuts are shorter than an election timeout of one second, and some are longer.
FLAPPING = replace(
    RESET,
    name="flapping",
    title="the links of {} fail and return repeatedly",
    specs=lambda aim: [FaultSpec(kinds.FLAPPING, (aim.node,), options=(("down", (200, 1800)), ("up", (100, 600))))],
    for_s=6,
    min_s=6,
    optional=False,
    first_role=True,
)
FAULTS = (RESET, FLAPPING)
