"""Builds a round that writes as little as possible while its target is away.

A node that has missed many writes is sent a snapshot, which repairs whatever the fault did to it. So the writes for a
snapshot come before the fault, the fault ends as soon as the other nodes have granted a lock, and no client contends.
"""

from __future__ import annotations

from fencepost.campaigns.locktest.clusters import lock_states
from fencepost.campaigns.locktest.clusters.rounds import SNAPSHOT_S, Placement, Round
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest


class QuietRound(Round):
    outlasts_lease = False

    @classmethod
    def placements(cls, usual: list[Placement], subject: LockUnderTest) -> list[Placement]:
        missed = [Placement(lock_states.MISSED, inside=False)] if lock_states.MISSED.applies(subject) else []
        return [*(one for one in usual if one.state is lock_states.HELD), *missed]

    def _strike(self, after: tuple[str, ...], delay_s: float) -> None:
        super()._strike(after, delay_s + SNAPSHOT_S)
