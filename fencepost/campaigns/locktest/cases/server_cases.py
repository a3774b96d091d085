"""Test cases that kill a server or shift its clock. Each case starts its own servers."""

from __future__ import annotations

from collections.abc import Iterator

from checker.bounds import FAILURES_MIN, SETTLE_NS, STUCK_S
from cluster import systems
from cluster.faulty.power import Keeps
from cluster.places.base import Capability
from cluster.systems.base import node_counts
from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.cases.baseline_cases import OWN, holding
from fencepost.campaigns.locktest.cases.case_scenario import OTHER_KEY, PAST_LEASE_S, RIVAL, VICTIM, Case, Script
from fencepost.campaigns.locktest.cases.client_fault_cases import JUMP_NS
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest, needs_namespaces
from fencepost.scenario import Scenario, fault_plan
from nemesis.kinds import CLOCK, KILL, POWER_CUT
from nemesis.step_signals import HEALED
from workloads.spec import ANSWER

ROWS = RESTART, FAILOVER, CLOCK_JUMP = "server restart", "failover", "server clock jumps"
CLOCK_CASE, POWER_CASE = "server-clock", "server-power"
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
    if base.on_hosts and base.nodes == 1:
        return False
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
    yield _old_client_first(subject)
    if base.is_deployed and subject.promises.lease == "ends":
        yield lease_across_restart(subject)
    if base.is_deployed and subject.promises.tokens != "none":
        yield tokens_across_restart(subject)

    if Capability.TURN_WALL_CLOCKS in fault_plan.capabilities(base):
        script = holding(subject, LEASE_S)
        script.fault("clock", CLOCK, "all", options={"clock": "wall", "jump": JUMP_NS})
        _compete(script, OWN)
        script.heal("clock")
        title = "the server's clock jumps forward by an hour"
        # A single server may measure a fixed lease on its wall clock, but must say so if that ends a live holder's.
        promised = subject.promises.clock == "monotonic" or (subject.promises.clock is None and subject.kept_alive)
        yield script.case(CLOCK_CASE, CLOCK_JUMP, title, nodes=base.nodes, unpromised=not promised)


def lease_across_restart(subject: LockUnderTest) -> Case:
    """Return the case for a server that restores a lock with a wrong deadline, such as the one before its renewal."""
    script = holding(subject, LEASE_S)
    if subject.can("renew"):
        script.sleep(script.lease_s / 3)
        script.use("renew", OWN, id="renewal")
        script.refill()
    script.fault("restart", KILL, "all", for_s=0.5)
    script.join("restart" + HEALED)
    _compete(script, OWN, retry_s=script.expiry_s + STUCK_S)
    title = "the server is killed and restarted, and a lease then runs out"
    return script.case("server-restart-lease", RESTART, title, nodes=subject.base.nodes, event="server-restart")


def tokens_across_restart(subject: LockUnderTest) -> Case:
    """Return the case for a server that recovers its tokens from the locks that are held.

    In the other restarts, a held lock has the highest token, so such a server resumes at the right one.
    """
    script = holding(subject)
    script.timeout_s += LEASE_S
    script.release(OWN)
    script.hold("second", VICTIM, "the tested client")
    script.release("second")
    script.fault("restart", KILL, "all", for_s=0.5)
    script.join("restart" + HEALED)
    script.hold("next", RIVAL, "the next client", retry_s=RECONNECT_S + script.expiry_s)
    script.release("next")
    script.refill()
    title = "the server is killed and restarted after the lock with the highest token was released"
    return script.case("server-restart-tokens", RESTART, title, nodes=subject.base.nodes, event="server-restart")


def power_cut(subject: LockUnderTest) -> Case:
    """Return the case that shows whether a single server syncs its grants. A kill leaves its unsynced writes intact."""
    script = holding(subject, LEASE_S)
    script.release(OWN)
    script.hold("second", VICTIM, "the holder")
    script.fault("power", POWER_CUT, "all", for_s=0.5, options={"keeps": Keeps.SETUP.value})
    script.join("power" + HEALED)
    _compete(script, "second")
    # It is optional because the server's data may not be on the faulty disk.
    return script.case(POWER_CASE, RESTART, "the server loses power while the lock is held", nodes=1, optional=True)


def _old_client_first(subject: LockUnderTest, *, at_length: bool = False) -> Case:
    """Return a case in which a client that has used the server must work after a restart, before any other connects.

    A new client may repair what the old ones lack, for example by loading the scripts again. A stale connection
    explains an exception, so a client that still raises is tried `at_length`: for longer than a recovery may take.
    """
    who = "a client that had used the server"
    script = Script(subject)
    script.timeout_s += LEASE_S
    script.fault("restart", KILL, "all", for_s=0.5)
    script.join("restart" + HEALED)
    recovery_s = subject.base.recovery_ns / 1e9 + STUCK_S
    patience_s = max(RECONNECT_S, script.expiry_s + STUCK_S)
    script.acquire("reconnect", VICTIM, retry_s=recovery_s, until=(ANSWER,))
    script.give_back("reconnect")
    for turn in range(FAILURES_MIN if at_length else 1):
        script.sleep(recovery_s / (FAILURES_MIN - 1) if turn else SETTLE_NS / 1e9)
        script.hold(grant := f"turn-{turn + 1}", VICTIM, who, retry_s=patience_s)
        script.give_back(grant)
    works = requirements.not_raised(grant, who)
    script.require(works if at_length else requirements.if_offered(works))
    if subject.promises.lease == "renewed":  # its renewals must work too
        script.hold(OWN, VICTIM, who, retry_s=patience_s)
        script.holder = OWN
        script.sleep(script.expiry_s + PAST_LEASE_S)
    script.refill()
    return script.case(
        "server-restart-old-client",
        RESTART,
        "the server is restarted, and a client that had used it goes on alone",
        nodes=subject.base.nodes,
        event="server-restart",
        fallback=None if at_length else _old_client_first(subject, at_length=True),
    )


def _server_down(subject: LockUnderTest) -> Case:
    # The outage outlasts the library's retries. What the call leaves on the other servers must outlast the outage.
    script = Script(subject, 2 * LEASE_S)
    script.fault("outage", KILL, subject.base.node_names()[-1:])
    script.acquire(OWN, VICTIM)
    script.heal("outage")
    script.release(OWN)
    script.acquire_and_release("reconnect", RIVAL, key=OTHER_KEY, retry_s=RECONNECT_S)
    return script.case("server-down", FAILOVER, "a client acquires while one server is down", nodes=subject.base.nodes)


def _compete(script: Script, grant: str, retry_s: float = 1) -> None:
    """Add steps in which a second client waits for the server to recover, then tries to acquire the held lock."""
    script.acquire_and_release("reconnect", RIVAL, key=OTHER_KEY, retry_s=RECONNECT_S)
    script.acquire("takeover", RIVAL, retry_s=retry_s)
    script.require(requirements.granted("reconnect", "the competing client"))
    script.late_release(grant)
