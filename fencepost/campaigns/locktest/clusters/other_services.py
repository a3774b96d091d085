"""The cluster faults on a deployment's services other than its nodes: its store, coordination cluster or balancer."""

from __future__ import annotations

from dataclasses import replace
from functools import cache

from cluster.container_spec import Role, Tier
from fencepost.campaigns.locktest.clusters.faults import ClusterFault, isolation
from fencepost.scenario import Scenario
from nemesis.kinds import KILL
from nemesis.spec import FaultSpec

#: The rows that these faults add to the table of guarantees.
KILLED, CUT_OFF = "other service killed", "other service cut off"
#: Long enough for connections to fail and for a short lease to end.
OUTAGE_S = 4
#: Nodes notice the loss of their coordination cluster when their session there ends, commonly after up to 30 s.
COORDINATION_OUTAGE_S = 35


def faults(base: Scenario, *, thorough: bool) -> list[ClusterFault]:
    """Return the faults for the other long-running services of the cluster `base`."""
    tiers = () if base.deployment is None else base.deployment.tiers
    return [fault for tier in tiers if tier.takes_faults for fault in _of_tier(tier, thorough)]


def name_of(tier: Tier) -> str:
    """Return the part of a case's name that stands for a whole tier."""
    return "-".join(dict.fromkeys((tier.services[0], tier.services[-1])))


@cache  # a fault is compared by identity
def _of_tier(tier: Tier, thorough: bool) -> tuple[ClusterFault, ...]:
    """Return a kill and a partition of the whole tier and, if it has several members, a kill of one or of each."""
    services = tier.services
    name = name_of(tier)
    who = ", ".join(services)
    verb = "are" if services[1:] else "is"
    kill = ClusterFault(
        f"service-kill.{name}",
        KILLED,
        f"{who} {verb} killed and restarted",
        lambda _: [FaultSpec(KILL, services)],
        for_s=OUTAGE_S,
        restarts=True,
        untargeted=True,
        # It may be a job that has finished, although nothing in the file says so.
        optional=tier.role is Role.OTHER,
        store=services if tier.is_store else (),
    )
    long_s = COORDINATION_OUTAGE_S if tier.role is Role.COORDINATION else 0
    cut = replace(
        kill,
        name=f"service-cut.{name}",
        row=CUT_OFF,
        title=f"{who} {verb} cut off from the nodes",
        specs=lambda aim: [isolation(aim, services)],
        for_s=long_s or OUTAGE_S,
        min_s=long_s,
        restarts=False,
        early=tier.is_store,
    )
    members = services[: None if thorough else 1] if services[1:] else ()
    return kill, cut, *(_of_member(kill, member) for member in members)


def _of_member(kill: ClusterFault, member: str) -> ClusterFault:
    """Return a kill that lasts until the rest of the tier has served for a lease."""
    specs = [FaultSpec(KILL, (member,))]
    title = f"{member} is killed"
    return replace(kill, name=f"service-kill.{member}", title=title, specs=lambda _: specs, for_s=0, store=())
