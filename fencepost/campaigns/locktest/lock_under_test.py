"""Describes the lock that `fencepost test` tests, and what its cases may assume about it."""

from __future__ import annotations

from dataclasses import dataclass, replace

from checker import Promises
from cluster import systems
from cluster.libraries.adapter_metadata import Adapter
from cluster.places.networks.selection import PROXIES
from cluster.systems.base import node_counts
from fencepost.basics.exits import UserError
from fencepost.scenario import Expectation, Scenario, adapters
from fencepost.scenario.lock_test import LEASE_MS, LockTestSpec, default_lease_ms

#: How long cases wait for a session to expire if the adapter declares no timeout.
SESSION_S = 10.0
#: Each permit of a semaphore takes one client process in every case.
PERMITS_MAX = 16
#: With an expiry of this many seconds, cases spend most of their time waiting for it, and need little CPU.
SLOW_EXPIRY_S = 15


@dataclass(frozen=True, slots=True)
class LockUnderTest:
    """The lock under test: its adapter, its promises and the test's options.

    `base` is a scenario with the fields that all cases share.
    """

    adapter: Adapter
    promises: Promises
    base: Scenario
    spec: LockTestSpec
    #: Whether an acquire was seen to wait for a held lock, although it was asked not to.
    cannot_try: bool = False

    @property
    def blocks(self) -> bool:
        """Whether its acquire can only block. Still waiting when the holder releases then counts as being refused."""
        return self.adapter.makes_locks or self.cannot_try

    @property
    def may_block(self) -> bool:
        """Whether only trying it can show that it `blocks`."""
        return "timely" in self.adapter.unpromised and self.adapter.form != "election" and not self.blocks

    @property
    def lease_s(self) -> float:
        return self.spec.lease_ms / 1000

    @property
    def thorough(self) -> bool:
        return self.spec.thorough

    @property
    def forks(self) -> bool:
        """Whether its clients may be forks of one process."""
        return self.spec.fork and self.adapter.form != "program"

    @property
    def networked(self) -> bool:
        """Whether clients reach the lock through connections, rather than through one machine's files."""
        return self.base.system != "files"

    def allows(self, case: Scenario) -> bool:
        """Return whether a case may run. On the user's hosts, an audit adds no fault that they did not ask for."""
        return not (case.nemesis and self.spec.promises and self.base.on_hosts)

    def can(self, call: str) -> bool:
        return call in self.adapter.can or self.adapter.may_have_more

    @property
    def kept_alive(self) -> bool:
        """Whether a grant lasts only as long as background renewals or a session keep it alive."""
        return self.promises.lease in ("renewed", "session")

    @property
    def expires_slowly(self) -> bool:
        return self.expiry_s(self.lease_s) >= SLOW_EXPIRY_S

    def expiry_s(self, lease_s: float) -> float:
        """Return the seconds that an abandoned grant may take to expire; 0 if grants never expire."""
        if self.promises.lease == "session":
            lease_s = self.promises.session_timeout_s or max(SESSION_S, lease_s)
        return 0 if self.promises.lease == "never" else lease_s * (self.promises.expiry_factor or 1)


def subject_of(scenario: Scenario) -> LockUnderTest:
    """Return the lock under test of a validated scenario with a `test` field. Raises UserError."""
    adapter = adapters.for_scenario(scenario)
    test = scenario.test
    assert adapter is not None
    assert test is not None
    promises = adapters.promises(scenario)
    assert promises is not None
    if promises.permits > PERMITS_MAX:
        raise UserError(f"{adapter.name} has {promises.permits} permits; configure at most {PERMITS_MAX} for the test")
    if test.lease_ms == LEASE_MS:
        test = replace(test, lease_ms=default_lease_ms(promises.min_lease_s))
    elif test.lease_ms < 1000 * (promises.min_lease_s or 0):
        raise UserError(
            f"a lease of {test.lease_ms / 1000:g}s is too short for {adapter.name}, whose `min_lease_s` is"
            f" {promises.min_lease_s:g}; omit the lease, or use a longer one"
        )
    return LockUnderTest(adapter, promises, smallest(replace(scenario, test=None, expect=Expectation())), test)


def smallest(scenario: Scenario) -> Scenario:
    """Return the scenario with the servers and the network on which both `try` and `test` run the basic checks."""
    if scenario.is_deployed:
        return scenario
    return with_nodes(scenario, node_counts(systems.create(scenario.system)).least)


def with_nodes(scenario: Scenario, nodes: int) -> Scenario:
    """Return the scenario with its node count set to `nodes`. It uses proxies unless it needs network namespaces.

    The user's own containers and hosts keep their number.
    """
    if scenario.is_deployed:
        return scenario
    sized = replace(scenario, nodes=nodes)
    return replace(sized, network=None if needs_namespaces(sized) else PROXIES)


def needs_namespaces(scenario: Scenario) -> bool:
    if scenario.on_hosts:
        return False
    return scenario.nodes > 1 and getattr(systems.create(scenario.system), "tells_addresses", False)
