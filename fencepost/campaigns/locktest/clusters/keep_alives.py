"""The cluster case in which holders keep their locks for several leases, through the leader and through a follower.

A follower that answers a renewal or a heartbeat by itself must tell the leader, which ends the leases. Each way to keep
a lock has its own keys: the library's background renewals or session, `renew`, and `held`.

`held` need not extend a lease, but if it does so through one node, it must through the other.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from checker import operations
from checker.timeline import NANOSECONDS
from fencepost.campaigns.locktest.cases.requirements import Evidence, Requirement
from fencepost.campaigns.locktest.clusters import lock_states
from fencepost.campaigns.locktest.clusters.faults import ClusterFault
from fencepost.campaigns.locktest.clusters.rounds import Key, Placement, Round
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest

#: The row that this case adds to the table of guarantees.
KEPT = "lock kept alive"
_CALLS = (lock_states.RENEWED, lock_states.CHECKED)


class KeptRound(Round):
    @classmethod
    def placements(cls, usual: list[Placement], subject: LockUnderTest) -> list[Placement]:
        """Return each state with holders on two nodes, so that one of them is a follower."""
        states = [lock_states.HELD, *(state for state in _CALLS if state.applies(subject))]
        return [Placement(state, inside) for state in states for inside in (True, False)]

    def requirements(self) -> Iterator[Requirement]:
        for key in self.keys:
            state = key.placement and key.placement.state
            if state is lock_states.RENEWED or (key.subject.kept_alive and not key.subject.blocks):
                yield partial(self._kept, key)
            elif state is lock_states.CHECKED:
                yield partial(_checked, key)
        yield from super().requirements()

    def _kept(self, key: Key, evidence: Evidence) -> str | None:
        """Require that a rival was still refused when the first lease would have been over for a whole lease."""
        grants = [one.completion.time for one in evidence.calls(key.id("own")) if one.completion is not None]
        due = max(grants, default=0) + (self.script.expiry_s + key.subject.lease_s) * NANOSECONDS
        kept = any(operations.refused(one) and one.invoke.time >= due for one in evidence.calls(key.id("rival")))
        return None if grants and kept else "a holder was not seen to keep its lock for two leases"


def _checked(key: Key, evidence: Evidence) -> str | None:
    """Require that `held` confirmed the lock. It need not extend the lease."""
    confirmed = any(map(operations.confirms_hold, evidence.calls(key.id("lost"))))
    return None if confirmed else "`held` never confirmed a lock"


def faults(subject: LockUnderTest) -> list[ClusterFault]:
    """Return the case, if the lock can be kept beyond its lease."""
    if not (subject.kept_alive or any(state.applies(subject) for state in _CALLS)):
        return []
    return [
        ClusterFault(
            "keep-alive",
            KEPT,
            "holders keep their locks through different nodes for several leases",
            lambda _: [],
            min_s=subject.expiry_s(subject.lease_s) + 2 * subject.lease_s,
            untargeted=True,
            # The calls may not exist.
            optional=subject.adapter.may_have_more and not subject.kept_alive,
            target_answers=True,
            round=KeptRound,
        )
    ]
