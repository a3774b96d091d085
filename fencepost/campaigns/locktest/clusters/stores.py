"""The cluster faults of a store, such as the database behind the nodes. `other_services` has its outages.

A node may answer from a cache long after its store has lost a lock. So once the service has recovered from a crash of
the store, all nodes restart, and only then are the locks questioned. They do not crash together with the store, since
many a correct node refuses to start without it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import cache

from checker.promise_list import Promise, store_survivals_of
from checker.promises import Promises
from cluster.container_spec import Tier
from fencepost.campaigns.locktest.clusters import lock_states
from fencepost.campaigns.locktest.clusters.faults import FORWARD, JUMP_NS, ClusterFault, clock_jump
from fencepost.campaigns.locktest.clusters.other_services import OUTAGE_S, name_of
from fencepost.campaigns.locktest.clusters.pace import Timing
from fencepost.campaigns.locktest.clusters.power_rounds import power_spec
from fencepost.campaigns.locktest.clusters.rounds import Key, Lane, Placement, Round
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.scenario import Scenario
from nemesis.kinds import DISK_STALL, KILL, PAUSE
from nemesis.spec import FaultSpec
from nemesis.step_signals import HEALED

#: The rows that these faults add to the table of guarantees.
CRASH, POWER_FAILURE, STALLED = "store crash", "store power failure", "store stalled"


class ReloadRound(Round):
    """A round that ends with a restart of all nodes, which makes them read the store."""

    outlasts_lease = False

    @classmethod
    def placements(cls, usual: list[Placement], subject: LockUnderTest) -> list[Placement]:
        latest = [Placement(lock_states.LATEST, inside=True)] if lock_states.LATEST.applies(subject) else []
        return [*(one for one in usual if one.state is lock_states.HELD), *latest]

    @classmethod
    def timing(cls, usual: Timing, nodes: int) -> Timing:
        return replace(usual, restart_s=2 * usual.restart_s)

    def _aftermath(self, spare: Key, lane: Lane, resumed: str) -> str:
        restart = self._add("reload", FaultSpec(KILL, "all"), (resumed,), at_s=self.fault.aftermath_s)
        return spare.served_by("aftermath", lane, (restart + HEALED,))


def faults(base: Scenario, promises: Promises) -> Iterator[ClusterFault]:
    """Yield those faults of each store that the lock promises to survive."""
    for store in base.stores():
        for promise in store_survivals_of(promises):
            yield from _of_store(store)[promise]


@cache  # a fault is compared by identity
def _of_store(store: Tier) -> dict[Promise, tuple[ClusterFault, ...]]:
    members = store.services
    name = name_of(store)
    who = f"the store {', '.join(members)}"
    crash = ClusterFault(
        f"store-crash.{name}",
        CRASH,
        f"{who} is killed, and the nodes then restart",
        lambda _: [FaultSpec(KILL, members)],
        for_s=0.5,
        restarts=True,
        untargeted=True,
        aftermath_s=0.5,
        store=members,
        early=True,
        essential=True,
        round=ReloadRound,
    )
    power = replace(
        crash,
        name=f"store-power.{name}",
        row=POWER_FAILURE,
        title=f"{who} loses power, and the nodes then restart",
        specs=lambda _: [power_spec(members)],
        on_disk=True,
    )
    # Statements time out in these two, and take effect afterwards.
    pause = ClusterFault(
        f"store-pause.{name}",
        STALLED,
        f"{who} is paused",
        lambda _: [FaultSpec(PAUSE, members)],
        for_s=OUTAGE_S,
        untargeted=True,
        store=members,
    )
    stall = replace(
        pause,
        name=f"store-disk-stall.{name}",
        title=f"the disk of {who} stalls",
        specs=lambda _: [FaultSpec(DISK_STALL, members)],
        on_disk=True,
        # The nodes may not write to this store when they grant a lock.
        optional=True,
    )
    clock = replace(
        FORWARD,
        name=f"store-clock.{name}",
        title=FORWARD.title.format(who),
        specs=lambda _: [clock_jump(members, JUMP_NS)],
        untargeted=True,
        store=members,
    )
    return {
        Promise.STORE_CRASHES: (crash,),
        Promise.STORE_POWER: (power,),
        Promise.STORE_OUTAGES: (pause, stall),
        Promise.STORE_CLOCKS: (clock,),
    }
