"""Test cases that kill a server or shift its clock. Each case starts its own servers."""

from __future__ import annotations

from collections.abc import Iterator

from cluster import systems
from cluster.places.base import Capability
from cluster.places.networks import privileges
from cluster.systems.base import node_counts, roles
from cluster.systems.server import Server
from fencepost.locktest.case_subprocess import needs_namespaces
from fencepost.locktest.cases.baseline_cases import OWN
from fencepost.locktest.cases.case_scenario import OTHER_KEY, RIVAL, VICTIM, Case, Script
from fencepost.locktest.cases.standard_cases import JUMPS_NS, holding
from fencepost.locktest.lock_under_test import LockUnderTest, with_nodes
from fencepost.scenario import fault_plan
from nemesis.kinds import CLOCK, KILL, PARTITION
from nemesis.step_signals import HEALED

ROWS = RESTART, FAILOVER, CLOCK_JUMP = "server restart", "failover", "server clock jumps"
#: The grant has to outlast a restart or an election.
LEASE_S = 12.0
RECONNECT_S = 20.0
CLUSTER_NODES = 3


def cases(subject: LockUnderTest) -> Iterator[Case]:
    base = subject.base
    script = holding(subject, LEASE_S)
    script.release(OWN)  # a second grant exposes a token counter that the restart resets
    script.acquire("second", VICTIM)
    script.fault("restart", KILL, "all", for_s=0.5)
    script.join("restart" + HEALED)
    _compete(script, "second")
    yield script.case(
        "server-restart", RESTART, "the server is killed and restarted while the lock is held", nodes=base.nodes
    )

    if Capability.TURN_WALL_CLOCKS in fault_plan.capabilities(base):
        script = holding(subject, LEASE_S)
        script.fault("clock", CLOCK, "all", options={"clock": "wall", "jump": JUMPS_NS["forward"]})
        _compete(script, OWN)
        script.heal("clock")
        title = "the server's clock jumps forward by an hour"
        yield script.case("server-clock", CLOCK_JUMP, title, nodes=base.nodes, promised=False)

    default, _, most = node_counts(systems.create(base.system))
    # Copies of a server that usually runs alone may not form a cluster, and would each grant the lock.
    clustered = default > 1 and (most is None or most >= CLUSTER_NODES)
    cluster = with_nodes(base, max(base.nodes, CLUSTER_NODES))
    if clustered and not (needs_namespaces(cluster) and privileges.unsupported()):
        yield from _failovers(subject, cluster.nodes)


def _failovers(subject: LockUnderTest, nodes: int) -> Iterator[Case]:
    system = systems.create(subject.base.system)
    if isinstance(system, Server) and system.shards:  # any of which may hold the key
        for primary, replica in system.shards:
            script = _failover(subject, (primary,), (primary, replica))
            title = f"the primary {primary} is killed while the lock is held"
            yield script.case(f"failover-{primary}", FAILOVER, title, nodes=node_counts(system).default)
        return
    replicated = "primary" in roles(system)
    # A system that cannot run on one node and has no primary consists of independent servers.
    target = "primary" if replicated else "leader" if subject.base.nodes == 1 else "one"
    script = _failover(subject, target, ("n1", "n2") if replicated else None)
    title = f"{'one server' if target == 'one' else f'the {target}'} is killed while the lock is held"
    yield script.case("failover", FAILOVER, title, nodes=nodes)

    if target == "one":
        # The outage outlasts the library's retries. What the call leaves on the other servers must outlast the outage.
        script = Script(subject, 2 * LEASE_S)
        script.fault("outage", KILL, subject.base.node_names()[-1:])
        script.acquire(OWN, VICTIM)
        script.heal("outage")
        script.release(OWN)
        script.acquire("reconnect", RIVAL, key=OTHER_KEY, retry_s=RECONNECT_S)
        script.release("reconnect")
        yield script.case("server-down", FAILOVER, "a client acquires while one server is down", nodes=nodes)


def _failover(subject: LockUnderTest, target: str | tuple[str, ...], lagging: tuple[str, str] | None) -> Script:
    """Return a script that kills the nodes `target` while a client holds the lock.

    `lagging` names a primary and a replica whose link is cut first, so that the replica misses the grant.
    """
    script = Script(subject, 2 * LEASE_S if lagging else LEASE_S)
    if lagging:
        script.sleep(LEASE_S)  # monitors such as Sentinel discover replicas only every 10 s
        script.fault("lag", PARTITION, None, cuts=(lagging, lagging[::-1]))
    script.acquire(OWN, VICTIM)
    script.fault("failover", KILL, target, for_s=LEASE_S if lagging else 5)
    _compete(script, OWN)
    script.probe("degraded", VICTIM)
    script.heal(*(fault.id for fault in script.faults if fault.id))
    return script


def _compete(script: Script, grant: str) -> None:
    """Add steps in which a second client waits for the server to recover, then tries to acquire the held lock."""
    script.acquire("reconnect", RIVAL, key=OTHER_KEY, retry_s=RECONNECT_S)
    script.release("reconnect")
    script.acquire("takeover", RIVAL, retry_s=1)
    script.late_release(grant)
