"""The lock under test."""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path

from checker import Promises
from cluster import systems
from cluster.libraries.adapter import Adapter
from cluster.places.networks.choice import PROXIES
from cluster.registry import UnknownNameError, look_in
from cluster.systems.base import node_counts
from fencepost.exits import UserError
from fencepost.scenario import Scenario, adapters, rules
from fencepost.scenario.workload import LIBRARY_STAND_IN

#: Short enough to wait for, and long enough for servers with a minimum, such as etcd.
LEASE_S = 3.0
#: How long cases wait for a session to expire if the adapter declares no timeout.
SESSION_S = 10.0
#: Each permit of a semaphore takes one client process in every case.
PERMITS_MAX = 16


@dataclass(frozen=True, slots=True)
class Subject:
    """`base` has the fields that the scenarios of all cases share."""

    adapter: Adapter
    promises: Promises
    base: Scenario
    lease_s: float = LEASE_S
    thorough: bool = False

    def can(self, call: str) -> bool:
        return call in self.adapter.can or self.adapter.may_have_more

    @property
    def kept_alive(self) -> bool:
        """Whether a grant depends on background traffic or on a connection."""
        return self.promises.lease in ("renewed", "session")

    def expiry_s(self, lease_s: float) -> float:
        """Return how long it is worth waiting for an abandoned grant to end."""
        if self.promises.lease == "session":
            return self.promises.session_timeout_s or max(SESSION_S, lease_s)
        return 0 if self.promises.lease == "never" else lease_s


def load(
    library: str,
    *,
    system: str | None = None,
    version: str | None = None,
    lease_s: float = LEASE_S,
    thorough: bool = False,
) -> Subject:
    """Raises UserError."""
    look_in(Path.cwd())
    defaults = adapters.defaults(library, Path("test.yaml"))
    try:
        adapter = adapters.find(library, None)
        look_in(adapter.root)
        if (system := system or adapter.server) is None:
            raise UserError(f'{adapter.file} names no server: add `server = "redis"`, or use --system')
        nodes = node_counts(systems.create(system)).least
    except UnknownNameError as problem:
        raise UserError(str(problem)) from problem
    workload = replace(LIBRARY_STAND_IN, asks=defaults.asks)
    checks = tuple(claim for claim in defaults.checks if claim != "resource")
    base = Scenario(f"test-{Path(library).name}", workload, 10**9, system, library, version, nodes=nodes, checks=checks)
    return of(base, lease_s=lease_s, thorough=thorough)


def of(base: Scenario, *, lease_s: float = LEASE_S, thorough: bool = False) -> Subject:
    """Return the subject with the library, system and versions of a scenario. Raises UserError."""
    if complaints := [f"{one.field}: found {one.found}; expected {one.remedy}" for one in rules.complaints(base)]:
        raise UserError("\n".join(complaints))
    adapter = adapters.of(base)
    assert adapter is not None
    promises = adapters.promised(adapter)
    if promises.permits > PERMITS_MAX:
        raise UserError(f"{adapter.name} has {promises.permits} permits; configure at most {PERMITS_MAX} for the test")
    # Namespaces would move the event loop's thread, which all cases share, into the network of one of them.
    return Subject(adapter, promises, replace(base, network=PROXIES), lease_s, thorough)
