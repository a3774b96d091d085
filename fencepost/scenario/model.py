"""What a scenario is, as data."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from checker.verdict import ASSUMPTION_BROKEN, BELOW_FLOOR, COVERAGE, NEUTRAL, ClaimResult, Results, Verdict
from cluster.deployment import Deployment
from cluster.node.address import split_address
from cluster.places import node_names
from cluster.places.simulation_options import USUAL, SimulationOptions
from cluster.systems.access import Tls
from cluster.systems.base import Address
from fencepost.scenario.credentials import Auth
from fencepost.scenario.lock_test import LockTestSpec
from nemesis.spec import FaultSpec
from workloads.spec import WorkloadSpec


@dataclass(frozen=True, slots=True)
class Expectation:
    """The verdict that a scenario is expected to get: valid, or a violation of (at least) the claims named.

    `excused`: the scenario breaks an assumption that these claims rest on, so they may also have no verdict, if that is
    the only reason. The others must be valid.
    """

    invalid: tuple[str, ...] = ()
    excused: tuple[str, ...] = ()

    def met_by(self, results: Results) -> bool:
        """Whether a run with these results did what its scenario says. A valid run without the coverage that it
        was asked for did not."""
        if self.invalid:
            return set(self.invalid) <= set(results.violated)
        return not results.nothing_judged and all(
            result.verdict in (Verdict.VALID, *NEUTRAL) or (name in self.excused and _excusable(result))
            for name, result in results.claims.items()
        )


def _excusable(result: ClaimResult) -> bool:
    """Whether nothing but broken assumptions keeps the claim from being valid."""
    doubts = [finding for finding in result.findings if finding.verdict is not Verdict.VALID]
    broken = all(finding.data.get("kind") == ASSUMPTION_BROKEN for finding in doubts)
    return result.verdict is Verdict.UNKNOWN and broken


def addresses(written: Iterable[str]) -> tuple[Address, ...]:
    """Parse addresses of the form HOST:PORT."""
    return tuple(Address(*found) for found in map(split_address, written) if found is not None)


#: Who has to serve after the faults: all nodes, or first a majority by itself.
RECOVER_ALL, RECOVER_QUORUM = "all", "quorum"

#: What `assumptions.settle` may say.
SETTLE_FROM_LOG, SETTLE_NOTHING = "log", "nothing"


#: Electing a leader takes a second or two, and a lost vote as much again.
PROGRESS_NS = 10_000_000_000
#: More than a request takes on its way, on a busy machine too.
OVERTAKING_NS = 1_000_000_000


@dataclass(frozen=True, slots=True)
class Scenario:
    """One validated scenario. `path` is the file that it came from and no part of what it says."""

    name: str
    workload: WorkloadSpec
    #: How long the clients and the nemesis go on, not counting set-up and recovery.
    time_limit_ns: int
    system: str = "lockd"
    #: The client library under test, by the name of its adapter; None: the clients are the system's own.
    library: str | None = None
    #: With which version of the system this was seen, in its own words; None: nobody says.
    version: str | None = None
    #: Which version of a server is run; None: the one that is installed.
    server_version: str | None = None
    #: A deliberately broken variant of the system, by name.
    mutant: str | None = None
    place: str = "local"
    #: Where the nodes are, as HOST:PORT or URLs, if they run already: the place is `existing` then.
    servers: tuple[str, ...] = ()
    #: The path of a file that names hosts, for places that need some.
    hosts: str | None = None
    #: How nodes reach each other, for places that have several ways; None: the best that there can be.
    network: str | None = None
    #: Servers that are not of the run and that nodes may reach, HOST:PORT, where the place would keep them from it.
    outside: tuple[str, ...] = ()
    nodes: int = 5
    #: So many entries of a node's log between two snapshots; None: as many as the system likes.
    snapshot_every: int | None = None
    #: What is unusual about simulated nodes.
    simulation: SimulationOptions = USUAL
    #: Every random choice of a run comes from it.
    seed: int = 0
    #: The declared bound on the rate error of any clock, as a share: 0.01 is 1%.
    clock_error: float = 0.01
    #: How long a lock may live past its lease; None: nothing is demanded.
    late_ns: int | None = None
    #: How long nobody may be served while a majority is alive and connected.
    progress_ns: int = PROGRESS_NS
    #: Who asked for a lock this much later than a waiter, and got it before, has overtaken it.
    overtaking_ns: int = OVERTAKING_NS
    #: How often the leader may change; None: nothing is demanded.
    leader_changes_max: int | None = None
    #: Whether operations of unknown outcome are settled from the log of the nodes, where these give it.
    settle: bool = True
    nemesis: tuple[FaultSpec, ...] = ()
    #: Who has to serve when the faults are healed.
    recovery: str = RECOVER_ALL
    checks: tuple[str, ...] = ()
    #: Minimums that a run must reach to be accepted.
    coverage: Mapping[str, int] = field(default_factory=dict)
    expect: Expectation = Expectation()
    #: The Python versions that a library's clients may run on; None: as the adapter says.
    python: str | None = None
    #: The value of `--subject`: an artefact that runs instead of its namesake. It is not part of the file.
    subject: str | None = field(default=None, compare=False)
    path: Path | None = field(default=None, compare=False)
    #: What is different from what its file says, since it has less time than that gives it; in words.
    adjusted: tuple[str, ...] = field(default=(), compare=False)

    def waived_coverage(self) -> dict[str, int]:
        """Return the minimums of 0, which lower the coverage floor and so apply to derived scenarios too."""
        return {name: minimum for name, minimum in self.coverage.items() if minimum == 0}

    def as_regression_test(self, results: Results) -> Scenario:
        """Return the scenario without the contention and faults of the floor that a violating run did not need.

        Otherwise it could not pass once the bug is fixed, and `--bisect` would skip every good commit.
        """
        findings = results.claims[COVERAGE].findings if results.violated and results.below_floor else ()
        missed = {one.data["demand"]: one.data["found"] for one in findings if one.data.get("kind") == BELOW_FLOOR}
        lowered = {name: missed[name] for name in ("contended", "fault_kinds") if name in missed}
        return replace(self, coverage={**self.coverage, **lowered})

    #: If set, the scenario stands for the cases of `fencepost test`, and its own workload is unused.
    test: LockTestSpec | None = None
    #: The user's own image or Compose project, which runs instead of the system's launch command.
    deployment: Deployment | None = None
    auth: Auth = field(default_factory=Auth)
    tls: Tls | None = None
    #: How long the nodes may take to serve at the start; None: the default.
    ready_timeout_ns: int | None = None

    def node_names(self) -> tuple[str, ...]:
        return node_names(self.nodes)
