"""Test cases that kill a server or shift its clock. Each case starts its own servers."""

from __future__ import annotations

from collections.abc import Iterator

from cluster import systems
from cluster.places.base import Capability
from cluster.systems.base import node_counts
from fencepost.locktest.cases import requirements
from fencepost.locktest.cases.baseline_cases import OWN, holding
from fencepost.locktest.cases.case_scenario import OTHER_KEY, RIVAL, VICTIM, Case, Script
from fencepost.locktest.cases.client_fault_cases import JUMP_NS
from fencepost.locktest.lock_under_test import LockUnderTest, needs_namespaces
from fencepost.scenario import Scenario, fault_plan
from nemesis.kinds import CLOCK, KILL
from nemesis.step_signals import HEALED

ROWS = RESTART, FAILOVER, CLOCK_JUMP = "server restart", "failover", "server clock jumps"
CLOCK_CASE = "server-clock"
#: The grant has to outlast a restart or an election.
LEASE_S = 12.0
RECONNECT_S = 20.0
CLUSTER_NODES = 3


def cases(subject: LockUnderTest) -> Iterator[Case]:
    base = subject.base
    if base.nodes == 1 or not is_clustered(base):
        yield from _all_servers(subject)
    elif base.deployment is None and not needs_namespaces(base):  # independent servers, as for Redlock
        yield _server_down(subject)


def is_clustered(base: Scenario) -> bool:
    """Return whether several nodes of the scenario's system form one service."""
    if base.deployment is not None:
        return base.nodes > 1
    default, _, most = node_counts(systems.create(base.system))
    # Copies of a server that usually runs alone may not form a cluster, and would each grant the lock.
    return default > 1 and (most is None or most >= CLUSTER_NODES)


def _all_servers(subject: LockUnderTest) -> Iterator[Case]:
    base = subject.base
    script = holding(subject, LEASE_S)
    script.release(OWN)  # a second grant exposes a token counter that the restart resets
    script.hold("second", VICTIM, "the holder")
    script.fault("restart", KILL, "all", for_s=0.5)
    script.join("restart" + HEALED)
    _compete(script, "second")
    yield script.case(
        "server-restart", RESTART, "the server is killed and restarted while the lock is held", nodes=base.nodes
    )

    if Capability.TURN_WALL_CLOCKS in fault_plan.capabilities(base):
        script = holding(subject, LEASE_S)
        script.fault("clock", CLOCK, "all", options={"clock": "wall", "jump": JUMP_NS})
        _compete(script, OWN)
        script.heal("clock")
        title = "the server's clock jumps forward by an hour"
        # A single server may measure a fixed lease on its wall clock, but must say so if that ends a live holder's.
        promised = subject.promises.clock == "monotonic" or (subject.promises.clock is None and subject.kept_alive)
        yield script.case(CLOCK_CASE, CLOCK_JUMP, title, nodes=base.nodes, unpromised=not promised)


def _server_down(subject: LockUnderTest) -> Case:
    # The outage outlasts the library's retries. What the call leaves on the other servers must outlast the outage.
    script = Script(subject, 2 * LEASE_S)
    script.fault("outage", KILL, subject.base.node_names()[-1:])
    script.acquire(OWN, VICTIM)
    script.heal("outage")
    script.release(OWN)
    script.acquire_and_release("reconnect", RIVAL, key=OTHER_KEY, retry_s=RECONNECT_S)
    return script.case("server-down", FAILOVER, "a client acquires while one server is down", nodes=subject.base.nodes)


def _compete(script: Script, grant: str) -> None:
    """Add steps in which a second client waits for the server to recover, then tries to acquire the held lock."""
    script.acquire_and_release("reconnect", RIVAL, key=OTHER_KEY, retry_s=RECONNECT_S)
    script.acquire("takeover", RIVAL, retry_s=1)
    script.require(requirements.granted("reconnect", "the competing client"))
    script.late_release(grant)
