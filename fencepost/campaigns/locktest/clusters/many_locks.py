"""The cluster case in which the nodes must load hundreds of held locks from their store, as they do in production.

A node reads that many in pages, and takes long enough that calls arrive meanwhile.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from checker.operations import refused
from fencepost.campaigns.locktest.cases.requirements import Absent, Evidence, Requirement
from fencepost.campaigns.locktest.clusters import lock_states
from fencepost.campaigns.locktest.clusters.faults import RESTART_ALL, ClusterFault
from fencepost.campaigns.locktest.clusters.pace import Timing
from fencepost.campaigns.locktest.clusters.rounds import Key, Placement, Round
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.scenario import Scenario

#: Each of a few shards gets more than a page of 50 or 100.
LOCKS = 400
#: The leases allow this long for taking the locks, and again for asking for them.
SERIES_S = 30


class CrowdedRound(Round):
    outlasts_lease = False

    @classmethod
    def placements(cls, usual: list[Placement], subject: LockUnderTest) -> list[Placement]:
        return [Placement(lock_states.HELD, inside=True)]

    @classmethod
    def timing(cls, usual: Timing, nodes: int) -> Timing:
        return replace(usual, restart_s=usual.restart_s + 2 * SERIES_S, patience_s=usual.patience_s + 2 * SERIES_S)

    def requirements(self) -> Iterator[Requirement]:
        yield self._were_refused

    def _were_refused(self, evidence: Evidence) -> str | None:
        count = sum(any(map(refused, evidence.calls(step))) for step in self._questions)
        return None if count == LOCKS else Absent(f"only {count} of {LOCKS} locks were held until a rival asked")

    def _strike(self, after: tuple[str, ...], delay_s: float) -> None:
        first = Key(self, Placement(lock_states.HELD, inside=True), len(self.keys) + 1)
        keys = [first, *(first.with_same_callers() for _ in range(LOCKS - 1))]
        grants = [key.set_up(after) for key in keys]
        self._questions = [key.ask(lock_states.ASK_AFTER, key.rival, self.healed) for key in keys]
        for key, grant, question in zip(keys, grants, self._questions, strict=True):
            key.release(grant, (question,))
        super()._strike((grants[-1],), delay_s)


MANY_LOCKS = replace(
    RESTART_ALL,
    name="many-locks",
    title=f"all nodes are killed and restarted while {LOCKS} locks are held",
    # A slow service may not grant them all within a lease.
    optional=True,
    round=CrowdedRound,
)


def faults(base: Scenario, subject: LockUnderTest) -> list[ClusterFault]:
    """Return the case if it applies. A lock that is kept alive may need a connection or a thread for each grant."""
    promises = subject.promises
    is_plain = promises.lease == "ends" and promises.permits == 1 and not subject.blocks
    return [MANY_LOCKS] if base.stores() and is_plain and "restart" in promises.survives else []
