"""The scenario data model."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TypeVar

from checker.promises import ConnectsTo, Quorum
from checker.severity import gravity
from checker.verdict import ASSUMPTION_BROKEN, BELOW_FLOOR, COVERAGE, NEUTRAL, ClaimResult, Results, Verdict
from cluster.address import split_address
from cluster.container_spec import Deployment, Tier
from cluster.places import node_names
from cluster.places.base import Capability
from cluster.places.simulation_options import DEFAULT_OPTIONS, SimulationOptions
from cluster.systems.base import Address
from cluster.systems.credentials import Tls
from fencepost.scenario.credentials import Auth
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reproduces import Reproduces
from nemesis.node_references import renamed_events, renamed_trigger, with_targets
from nemesis.spec import FaultSpec
from workloads.spec import Step, WorkloadSpec

_Part = TypeVar("_Part", Step, FaultSpec)


@dataclass(frozen=True, slots=True)
class Expectation:
    """The expected verdict: valid, or a violation of all the claims in `invalid`.

    The claims in `tolerated` may be violated beside those. One bug usually violates several claims, so the two lists
    also cover any claim that is no graver than one of theirs.

    `excused` lists claims whose assumptions the scenario breaks on purpose. Those may be unknown, but only for that
    reason; all other claims must be valid.
    """

    invalid: tuple[str, ...] = ()
    excused: tuple[str, ...] = ()
    tolerated: tuple[str, ...] = ()

    @property
    def named(self) -> tuple[str, ...]:
        """The claims that must or may fail."""
        return *self.invalid, *self.tolerated

    def covers(self, claim: str) -> bool:
        """Return whether the claim may fail beside the expected violation."""
        return any(gravity(claim) <= gravity(named) for named in self.named)

    def tolerating(self, claims: Iterable[str]) -> Expectation:
        """Return the expectation with these claims covered too. One that expects no violation stays as it is."""
        if not self.invalid:
            return self
        graver = [claim for claim in claims if not self.covers(claim)]
        return replace(self, tolerated=(*self.tolerated, *graver))

    def is_shown_by(self, results: Results) -> bool:
        """Return whether a violation is expected, and the results have it."""
        return bool(self.invalid) and set(self.invalid) <= set(results.violated)

    def accounts_for(self, results: Results) -> set[str]:
        """Return the claims that need not be valid in these results."""
        if self.is_shown_by(results):
            # A run that has found its bug has done enough.
            return {COVERAGE, *filter(self.covers, results.claims)}
        return {name for name, result in results.claims.items() if name in self.excused and _excusable(result)}

    def met_by(self, results: Results) -> bool:
        """Return whether the results match the expectation. A valid run with too little coverage does not."""
        if results.nothing_judged:
            return False
        if self.invalid and not self.is_shown_by(results):
            return False
        not_valid = {name for name, result in results.claims.items() if result.verdict not in (Verdict.VALID, *NEUTRAL)}
        return not_valid <= self.accounts_for(results)


def _excusable(result: ClaimResult) -> bool:
    """Return whether the claim is unknown only because a fault broke one of its assumptions."""
    doubts = [finding for finding in result.findings if finding.verdict is not Verdict.VALID]
    broken = all(finding.data.get("kind") == ASSUMPTION_BROKEN for finding in doubts)
    return result.verdict is Verdict.UNKNOWN and broken


def addresses(written: Iterable[str]) -> tuple[Address, ...]:
    """Parse addresses of the form HOST:PORT, skipping malformed ones."""
    return tuple(Address(*found) for found in map(split_address, written) if found is not None)


NODES_MAX = 99

#: Values of `recovery`: all nodes must serve after the faults, or first a bare majority.
RECOVER_ALL, RECOVER_QUORUM = "all", "quorum"

#: Values of `assumptions.settle`.
SETTLE_FROM_LOG, SETTLE_NOTHING = "log", "nothing"


#: A leader election takes a second or two, and a split vote doubles that.
PROGRESS_NS = 10_000_000_000
RECOVERY_NS = 30_000_000_000
#: Longer than a request's transit time, even on a busy machine.
OVERTAKING_NS = 1_000_000_000
#: The usual duration of all cluster cases of a test on three nodes.
CLUSTER_CASES_NS = 360_000_000_000


@dataclass(frozen=True, slots=True)
class Scenario:
    """A validated scenario. `path` is its source file and does not affect equality."""

    name: str
    workload: WorkloadSpec
    #: The duration of the workload and the faults, excluding set-up and recovery.
    time_limit_ns: int
    system: str = "lockd"
    #: The adapter of the client library under test; None: use the system's own client.
    library: str | None = None
    #: The version of the library, or else of the system, that the scenario targets; None: unspecified.
    version: str | None = None
    #: The server version to run; None: the installed one.
    server_version: str | None = None
    #: A deliberately broken variant of the system, by name.
    mutant: str | None = None
    place: str = "local"
    #: HOST:PORT or URLs of servers that are already running, for the place `existing`.
    servers: tuple[str, ...] = ()
    #: The path of the hosts file, for places that need one.
    hosts: str | None = None
    #: How nodes are connected, for places that offer a choice; None: the best available network.
    network: str | None = None
    #: External servers (HOST:PORT) that nodes may reach despite the place's isolation.
    outside: tuple[str, ...] = ()
    nodes: int = 5
    #: The number of log entries between snapshots; None: the system's default.
    snapshot_every: int | None = None
    #: Non-default settings for simulated nodes.
    simulation: SimulationOptions = DEFAULT_OPTIONS
    #: Seeds every random choice of the run.
    seed: int = 0
    #: The assumed bound on any clock's rate error, as a fraction: 0.01 is 1%.
    clock_error: float = 0.01
    #: How long a lock may outlive its lease; None: no limit.
    late_ns: int | None = None
    #: How long the service may make no progress while a majority is alive and connected.
    progress_ns: int = PROGRESS_NS
    #: A client overtakes a waiter if it asks at least this much later and gets the lock first.
    overtaking_ns: int = OVERTAKING_NS
    #: The maximum number of leader changes; None: no limit.
    leader_changes_max: int | None = None
    #: Whether to resolve operations of unknown outcome from the nodes' logs, where available.
    settle: bool = True
    #: Which servers the clients use, if the lock's promises do not say.
    connects_to: ConnectsTo | None = None
    nemesis: tuple[FaultSpec, ...] = ()
    #: Which nodes must serve after the faults are healed.
    recovery: str = RECOVER_ALL
    checks: tuple[str, ...] = ()
    #: Minimums that a run must reach to be accepted.
    coverage: Mapping[str, int] = field(default_factory=dict)
    expect: Expectation = Expectation()
    #: The Python versions that a library's clients may run on; None: as the adapter says.
    python: str | None = None
    #: The value of `--subject`: an artefact that replaces the code of the same name. It is not part of the file.
    subject: str | None = field(default=None, compare=False)
    path: Path | None = field(default=None, compare=False)
    #: Descriptions of the changes made to fit the scenario into a shorter time limit or onto another lock.
    adjusted: tuple[str, ...] = field(default=(), compare=False)
    #: How long the service may take to serve again after a fault.
    recovery_ns: int = RECOVERY_NS

    @property
    def on_hosts(self) -> bool:
        return self.place == "ssh"

    @property
    def is_deployed(self) -> bool:
        """Whether the servers are the user's: their containers, or what they have installed on their hosts."""
        return self.deployment is not None or self.on_hosts

    @property
    def usual_ns(self) -> int:
        """The estimated duration in ns, for a suite's time budget: the time limit, or that of a whole test."""
        own_cluster = self.nodes > 1 and (self.is_deployed or ":" in self.system)
        return self.time_limit_ns + (CLUSTER_CASES_NS if self.test is not None and own_cluster else 0)

    def waived_coverage(self) -> dict[str, int]:
        """Return the coverage minimums that are set to 0.

        A 0 turns off a default minimum, so scenarios that are derived from this one must keep it.
        """
        return {name: minimum for name, minimum in self.coverage.items() if minimum == 0}

    def as_regression_test(self, results: Results) -> Scenario:
        """Return the scenario with its coverage minimums lowered to what the violating run in `results` reached.

        Only `contended` and `fault_kinds` are lowered. If they stayed out of reach, the scenario could not pass even
        after the bug is fixed, and `--bisect` would skip every good commit.
        """
        findings = results.claims[COVERAGE].findings if results.violated and results.below_floor else ()
        missed = {one.data["demand"]: one.data["found"] for one in findings if one.data.get("kind") == BELOW_FLOOR}
        lowered = {name: missed[name] for name in ("contended", "fault_kinds") if name in missed}
        if any(finding.data.get("skipped") for finding in findings):  # a script's fault that the bug did not need
            lowered["fault_kinds"] = results.coverage["fault_kinds"]
        return replace(self, coverage={**self.coverage, **lowered})

    #: If set, the scenario stands for the cases of `fencepost test`, and its own workload is unused.
    test: LockTestSpec | None = None
    #: The user's own image or Compose project, which runs instead of the system's launch command.
    deployment: Deployment | None = None
    auth: Auth = field(default_factory=Auth)
    tls: Tls | None = None
    #: How long the nodes may take to serve at the start; None: the default.
    ready_timeout_ns: int | None = None
    #: The service's kind of quorum, if the lock's promises do not say.
    quorum: Quorum | None = None
    #: The bug that a replay looks for.
    reproduces: Reproduces | None = None
    #: What each role asks for: one of `nemesis.roles.KINDS`, or a node's name.
    roles: Mapping[str, str] = field(default_factory=dict)
    #: The most rounds of the steps and faults.
    repeat: int = 1
    #: How many leases a lock may take to expire, if the lock's promises do not say.
    expiry_factor: float | None = None
    #: Regular expressions that no line of a node's log may match, beside those of the adapter.
    fail_on_log: tuple[str, ...] = ()
    #: The capabilities that its hosts rule out, with the reasons, if a test has asked them. It is not part of the file.
    unavailable: Mapping[Capability, str] = field(default_factory=dict, compare=False)

    def with_credential_paths(self, move: Callable[[str], str]) -> Scenario:
        """Return the scenario with `move` applied to the paths of its certificates and its password file."""
        tls, password = self.tls, self.auth.password_file
        if tls is not None:
            ca, cert, key = (file and move(file) for file in (tls.ca, tls.cert, tls.key))
            tls = replace(tls, ca=ca, cert=cert, key=key)
        return replace(self, tls=tls, auth=replace(self.auth, password_file=password and move(password)))

    def node_names(self) -> tuple[str, ...]:
        """Return the names of the Compose services that are the nodes, or else n1, n2, ..."""
        services = None if self.deployment is None else self.deployment.node_names()
        return services if services and len(services) == self.nodes else node_names(self.nodes)

    def other_services(self) -> Sequence[str]:
        return () if self.deployment is None else self.deployment.other_services()

    def stores(self) -> Sequence[Tier]:
        return () if self.deployment is None else self.deployment.stores()

    def backends(self) -> Sequence[str]:
        return () if self.deployment is None else self.deployment.backends()

    def with_service_names(self) -> Scenario:
        """Return the scenario with its nodes spelled as in `node_names`. n1, n2, ... name them by position."""
        nodes = self.node_names()
        spelled = {name.lower(): name for name in (*self.other_services(), *nodes)}
        spelled.update(zip(node_names(self.nodes), nodes, strict=True))

        def spell(name: str) -> str:
            return name if name in self.roles else spelled.get(name, name)

        def renamed(part: _Part) -> _Part:
            after, until = renamed_events(part.after, spell), renamed_events(part.until, spell)
            return replace(part, after=after, until=until, when=renamed_trigger(part.when, spell))

        steps = self.workload.steps and tuple(
            replace(renamed(step), node=step.node and spell(step.node)) for step in self.workload.steps
        )
        return replace(
            self,
            roles={role: spelled.get(kind, kind) for role, kind in self.roles.items()},
            workload=replace(self.workload, steps=steps),
            nemesis=tuple(renamed(with_targets(fault, spell)) for fault in self.nemesis),
        )
