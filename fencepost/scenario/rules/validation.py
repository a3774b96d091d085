"""Cross-field validation of a scenario.

A scenario that breaks one of these rules could run, but would test nothing, or not what its author intends.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from checker import CLAIMS, EXCUSABLE, NEVER_INVALID, PromiseError, Promises
from checker.claims import asserted, log_messages
from checker.claims.coverage import FAULT_KINDS
from cluster import log_patterns, places, registry, systems
from cluster.libraries import adapter_metadata
from cluster.places.base import Capability
from cluster.places.simulation_options import DEFAULT_OPTIONS
from cluster.places.ssh.hosted_service import HostedService
from cluster.plurals import counted
from cluster.quantities import NS_PER_MS, format_duration, plain
from cluster.registry import UnknownNameError
from cluster.systems import version_selection
from cluster.systems.base import (
    MAIN_PORT,
    System,
    TakesSnapshots,
    client_nodes,
    data_files,
    node_counts,
    other_ports,
    promises_of,
)
from cluster.systems.server import Server, has_client
from fencepost.basics.run_folder import RunFolder
from fencepost.scenario import adapters, container_fields, credentials, fault_plan, story
from fencepost.scenario.model import RECOVER_QUORUM, Scenario
from fencepost.scenario.rules import dead_ends, step_capability_checks, stories, trigger_validation, walks
from fencepost.scenario.steps import WITHOUT_GRANT
from fencepost.scenario.syntax.yaml_document import choice
from nemesis import other_services
from nemesis.kinds import KINDS, LOSE_REPLY, WIRE_FAULTS, TargetType
from nemesis.random_faults import RANDOM_THROUGHOUT
from nemesis.spec import FaultSpec, first_start_ns, validate
from workloads import kinds
from workloads.behaviours import steady
from workloads.spec import WorkloadSpec

#: The latest time at which the first fault of `nemesis: random` ends.
RANDOM_NS_MIN = first_start_ns(RANDOM_THROUGHOUT) + RANDOM_THROUGHOUT.for_ns


@dataclass(frozen=True, slots=True)
class RuleViolation:
    """A validation rule that the scenario breaks. It is reported only if the fields in `rests_on` could be read."""

    field: str
    found: str
    remedy: str
    rests_on: tuple[str, ...] = ()


def rule_violations(scenario: Scenario) -> Iterator[RuleViolation]:
    """Yield every rule that the scenario breaks."""
    yield from _names(scenario)
    if scenario.test is not None and scenario.library is None:
        yield RuleViolation("test", "this field without a library", "`library:`, the adapter to test", ("library",))
    if scenario.test is not None and scenario.place != "local" and not scenario.is_deployed:
        remedy = "local, ssh, or `compose` or `image`: a test starts its own servers"
        yield RuleViolation("place", f"{scenario.place} for a test", remedy)
    if scenario.fail_on_log and scenario.servers:
        yield RuleViolation(
            "fail_on_log", "this field with `servers`, whose logs cannot be read", "nodes that Fencepost starts"
        )
    yield from _log_patterns(scenario)
    yield from _sharing(scenario)
    yield from _workload(scenario)
    yield from _usage(scenario)
    yield from _faults(scenario)
    yield from _client_links(scenario)
    yield from _credentials(scenario)
    for problem in list(trigger_validation.problems(scenario)) or dead_ends.problems(scenario):
        yield RuleViolation(problem.field, problem.found, problem.remedy, ("workload.steps", "nemesis"))
    with contextlib.suppress(UnknownNameError):  # reported by _names
        for problem in stories.problems(scenario):
            yield RuleViolation(problem.field, problem.found, problem.remedy, ("workload.steps", "roles", "library"))
    for problem in walks.problems(scenario):
        yield RuleViolation(problem.field, problem.found, problem.remedy, ("nemesis", "nodes", "place"))
    yield from _coverage(scenario)
    yield from _expectation(scenario)


def _log_patterns(scenario: Scenario) -> Iterator[RuleViolation]:
    with contextlib.suppress(UnknownNameError):  # reported by _library
        for pattern in adapters.log_patterns(scenario):
            if wrong := log_patterns.problem(pattern):
                yield RuleViolation("fail_on_log", *wrong)


def _names(scenario: Scenario) -> Iterator[RuleViolation]:
    yield from _library(scenario)
    system = None
    try:
        system = systems.create(scenario.system)
    except UnknownNameError as problem:
        yield _unknown("system", scenario.system, systems.names(), problem)
    else:
        folder = None if scenario.path is None else scenario.path.parent
        if folder is not None and (hidden := registry.hidden(scenario.system, folder)) is not None:
            remedy = "modules of different names in the scenarios of one suite"
            yield RuleViolation("system", f"{hidden}, while another module of that name is loaded", remedy)
        yield from _installation(scenario, system)
        yield from _servers(scenario, system)
        yield from (RuleViolation(*problem) for problem in container_fields.problems(scenario, system))
        yield from _version(scenario, system)
        try:
            Promises.of(promises_of(system) or {})
        except PromiseError as problem:
            yield RuleViolation(
                "system", f"{scenario.system}: {problem}", "promises as described in `fencepost docs systems`"
            )
        if scenario.mutant is not None and scenario.system != "lockd":
            yield RuleViolation(
                "mutant", f"a mutant of {scenario.system}", "the system lockd, the only one with mutants"
            )
        if scenario.snapshot_every is not None and not isinstance(system, TakesSnapshots):
            remedy = "a system with a configurable snapshot interval, such as lockd (`fencepost docs systems`)"
            yield RuleViolation(
                "snapshot_every", f"this field for {scenario.system}, whose snapshot interval cannot be set", remedy
            )
    try:
        places.load(scenario.place)
        unfit = None if system is None else places.unfit(scenario.place, system)
    except UnknownNameError as problem:
        yield _unknown("place", scenario.place, places.names(), problem)
    else:
        yield from _existing(scenario)
        yield from _simulated(scenario)
        if unfit is not None:
            found = f"{scenario.place} for the system {scenario.system}: {unfit}"
            yield RuleViolation("place", found, "another place, such as local", ("system",))


def _simulated(scenario: Scenario) -> Iterator[RuleViolation]:
    if scenario.simulation != DEFAULT_OPTIONS and scenario.place != "sim":
        yield RuleViolation(
            "simulation", f"this field for the place {scenario.place}", "the place sim, or no `simulation`", ("place",)
        )


def _existing(scenario: Scenario) -> Iterator[RuleViolation]:
    """Check that `servers` lists one address per node if the place uses running servers, and is absent otherwise."""
    if places.takes_servers(scenario.place):
        if not scenario.servers:
            remedy = "a list of addresses, such as [127.0.0.1:6379]"
            yield RuleViolation("servers", f"nothing, for the place {scenario.place}", remedy, ("place",))
        elif len(scenario.servers) != scenario.nodes:
            found = f"{counted(len(scenario.servers), 'address')} for {counted(scenario.nodes, 'node')}"
            yield RuleViolation("servers", found, "one for each node", ("nodes",))
    elif scenario.servers:
        yield RuleViolation("servers", f"addresses for the place {scenario.place}", "`place: existing`", ("place",))


def _servers(scenario: Scenario, system: System) -> Iterator[RuleViolation]:
    _, least, most = node_counts(system)
    if scenario.servers and client_nodes(system, scenario.node_names()):
        least = 1  # running servers need not list the nodes that clients do not connect to
    if scenario.deployment is None and not least <= scenario.nodes <= (most or scenario.nodes):
        remedy = f"{least}" if least == most else f"at least {least}" if most is None else f"from {least} to {most}"
        yield RuleViolation("nodes", f"{counted(scenario.nodes, 'node')} of {scenario.system}", remedy, ("system",))
    if not has_client(system) and scenario.library is None:
        found = f"{scenario.system}, a server without its own lock client"
        yield RuleViolation("system", found, "a `library:` field that names a client library")


def _version(scenario: Scenario, system: System) -> Iterator[RuleViolation]:
    if (wanted := scenario.server_version) is None:
        return
    is_lockd_image = scenario.system == "lockd" and ":" in wanted and scenario.place == "docker"
    if not (isinstance(system, Server) or is_lockd_image):
        servers = ", ".join(name for name in systems.names() if name != "lockd")
        remedy = f"an image of lockd at the place docker, or one of {servers}"
        yield RuleViolation(
            "version.server", f"this field for {scenario.system}, which has only one version", remedy, ("system",)
        )
    elif (form := version_selection.expected_form(scenario.place, wanted)) is not None:
        yield RuleViolation("version.server", f"{wanted} at the place {scenario.place}", form, ("place",))
    elif (oldest := version_selection.oldest_if_too_old(system, wanted)) is not None:
        yield RuleViolation("version.server", wanted, f"{scenario.system} {oldest} or later")


def _installation(scenario: Scenario, system: object) -> Iterator[RuleViolation]:
    if not scenario.on_hosts:
        return
    try:
        HostedService.of(system)
    except UnknownNameError as problem:
        yield RuleViolation("system", str(problem), "a system module as described in `fencepost docs ssh`")


def _library(scenario: Scenario) -> Iterator[RuleViolation]:
    if scenario.library is None:
        return
    try:
        adapters.promises(scenario)
        adapters.for_scenario(scenario)
        if scenario.system == systems.GENERIC and not (scenario.servers or scenario.deployment):
            remedy = "the system that the library uses, such as redis, or its `compose` file: here or in its adapter"
            yield RuleViolation("system", "nothing", remedy, ("library",))
        if places.loop_factory(scenario.place) is not None:
            remedy = "another place, such as local: libraries run as real processes in real time"
            yield RuleViolation("place", f"{scenario.place} for a library", remedy, ("library",))
    except PromiseError as problem:
        yield RuleViolation(
            "library", f"{scenario.library}: {problem}", "promises as described in `fencepost docs libraries`"
        )
    except adapter_metadata.NoSuchAdapterError as problem:
        yield _missing_adapter(scenario, str(problem))
    except UnknownNameError as problem:
        yield RuleViolation("library", str(problem), "an adapter as described in `fencepost docs libraries`")


def _missing_adapter(scenario: Scenario, problem: str) -> RuleViolation:
    run = None if scenario.path is None else RunFolder(scenario.path.parent)
    if run is None or scenario.path != run.repro:
        shipped = ", ".join(adapter_metadata.shipped(adapters.SHIPPED))
        remedy = f"module:Class of your own (`fencepost docs libraries`), or one of {shipped}"
        return RuleViolation("library", problem, remedy)
    if run.code.is_dir() and run.section("left_out").get("secrets"):
        why = f"the report leaves out files with secrets, which {run.versions.name} lists"
    else:
        why = "this report needs the code/ directory that was beside it"
    remedy = "the report's whole directory with the adapter, or the adapter in the current directory"
    return RuleViolation("library", f"{scenario.library}, whose adapter is missing: {why}", remedy)


def _credentials(scenario: Scenario) -> Iterator[RuleViolation]:
    """Reject a password or TLS settings that the clients would not use."""
    try:
        found = adapters.for_scenario(scenario)
        _, access = credentials.resolve(scenario.servers, scenario.auth, scenario.tls, systems.create(scenario.system))
    except (UnknownNameError, credentials.CredentialError):  # reported elsewhere
        return
    field = "tls" if scenario.tls else "auth" if scenario.auth != credentials.Auth() else "servers"
    if found is not None and adapters.ignores_credentials(found) and (access.password or access.tls or field == "auth"):
        ignored = f"{'TLS' if access.tls else 'a login'} for {scenario.library}, whose adapter does not support that"
        remedy = f"an unprotected server, or your own copy of {found.file} that uses it (`fencepost docs compose`)"
        yield RuleViolation(field, ignored, remedy, ("library",))
    elif scenario.system == "kubernetes" and access.password and not access.tls:
        yield RuleViolation(field, "a token without `tls`", "`tls` too: tokens are sent only to a verified server")


def _usage(scenario: Scenario) -> Iterator[RuleViolation]:
    with contextlib.suppress(UnknownNameError):  # reported by _library
        for field, found, remedy in step_capability_checks.problems(scenario.workload, adapters.for_scenario(scenario)):
            yield RuleViolation(field, found, remedy, ("library", "workload.steps"))


def _sharing(scenario: Scenario) -> Iterator[RuleViolation]:
    if not kinds.shares(scenario.workload.kind):
        return
    with contextlib.suppress(UnknownNameError, PromiseError):  # reported by _library
        promised = adapters.promises(scenario)
        if promised is None or not promised.shared:
            found = f"{scenario.workload.kind} for a lock without readers"
            remedy = "another workload, or an adapter with acquire_shared (`fencepost docs libraries`)"
            yield RuleViolation("workload.kind", found, remedy, ("library", "system"))


def _unknown(field: str, name: str, known: tuple[str, ...], problem: UnknownNameError) -> RuleViolation:
    if registry.is_own(name):
        return RuleViolation(field, str(problem), f"package.module:Class, or one of {', '.join(known)}")
    return RuleViolation(field, repr(name), f"{choice(name, known)}, or one of your own: package.module:Class")


def _durations(scenario: Scenario) -> Iterator[RuleViolation]:
    spec = scenario.workload
    run = f"a run of {format_duration(scenario.time_limit_ns)}"
    for field, ms in (("lease", spec.lease_ms), ("wait", spec.wait_ms)):
        never_ends = field == "lease" and ms > kinds.OUTLASTED_MS_MAX  # an effectively infinite lease is intentional
        if ms * NS_PER_MS >= scenario.time_limit_ns and not never_ends:
            found = f"a {field} of {format_duration(ms * NS_PER_MS)} in {run}"
            yield RuleViolation(f"workload.{field}", found, "less than the time limit", ("time_limit",))
    if spec.hold_ms[1] >= spec.lease_ms and _leases_end(scenario):
        hold, lease = (format_duration(ms * NS_PER_MS) for ms in (spec.hold_ms[1], spec.lease_ms))
        remedy = "holds shorter than the lease (`overrun` sets the fraction that outlive it)"
        yield RuleViolation(
            "workload.hold", f"holds of up to {hold} under a lease of {lease}", remedy, ("workload.lease",)
        )
    if spec.write_delay_ms[1] * NS_PER_MS >= scenario.time_limit_ns:
        delay = format_duration(spec.write_delay_ms[1] * NS_PER_MS)
        remedy = "less than the time limit"
        yield RuleViolation("workload.write_delay", f"writes that take up to {delay} in {run}", remedy, ("time_limit",))


def _workload(scenario: Scenario) -> Iterator[RuleViolation]:
    spec = scenario.workload
    if spec.kind != steady.KIND:  # which renews its locks, releases them at the time limit, and waits for no expiry
        yield from _durations(scenario)
    if spec.shared > 1 and scenario.library is not None:
        remedy = "no `shared` with a library: each of its clients is a separate process"
        yield RuleViolation("workload.shared", f"this field for clients of {scenario.library}", remedy, ("library",))
    if spec.shared > 1 and (spec.wire or any(fault.fault in WIRE_FAULTS for fault in scenario.nemesis)):
        yield RuleViolation(
            "workload.shared", "shared connections with a proxy per client", "one connection per client"
        )
    if spec.host_names and scenario.system != "files":
        yield RuleViolation(
            "workload.host_names", "this field without a file lock", "an adapter for the server `files`"
        )
    if spec.latency_ms and not spec.wire:
        yield RuleViolation("workload.latency", "this field without the proxy that adds it", "`wire: true` beside it")
    if spec.wire and scenario.place == "sim":
        yield RuleViolation("workload.wire", "this field in a simulation", "a place with real connections", ("place",))
    if "resource" in scenario.checks and not kinds.uses_resource(spec.kind):
        writers = " or ".join(kind for kind in kinds.names() if kinds.uses_resource(kind))
        found = f"resource, which the workload kind {spec.kind} does not write to"
        yield RuleViolation("checks", found, f"the kind {writers}, or no `resource` in checks", ("workload.kind",))
    for violation in _steps(spec):  # an unreadable step may be the one that defines a key or a grant
        yield replace(violation, rests_on=(*violation.rests_on, "workload.steps"))


def _leases_end(scenario: Scenario) -> bool:
    """Return whether a lease expires unless the workload renews it; False if the library renews it itself."""
    try:
        promises = adapters.promises(scenario)
    except PromiseError:
        return False  # reported elsewhere
    return promises is None or promises.lease == "ends"


#: Steps that refer to a grant.
GRANT_STEPS = ("release", "renew", "lost", "write")


def _steps(spec: WorkloadSpec) -> Iterator[RuleViolation]:
    keys, named = spec.key_names(), set()
    for position, step in enumerate(spec.steps or ()):
        path = f"workload.steps[{position}]"
        if step.is_call and step.client >= spec.clients - spec.load:
            found = f"client {step.client} of {counted(spec.clients - spec.load, 'client')}, numbered from 0"
            yield RuleViolation(f"{path}.client", found, "one of them", ("workload.clients",))
        if step.key and step.key not in keys:
            yield RuleViolation(f"{path}.key", repr(step.key), f"one of {', '.join(keys[:5])}", ("workload.keys",))
            if step.do != "acquire":
                continue  # it has no acquire for the same reason
        elif not step.key and step.do in WITHOUT_GRANT:
            yield RuleViolation(f"{path}.key", "nothing", "a key, because the steps use several")
        if step.do in ("write", "read") and not kinds.uses_resource(spec.kind):
            yield RuleViolation(
                f"{path}.do", step.do, "a workload kind that uses the resource, or a lock operation", ("workload.kind",)
            )
        if step.when is not None and (wrong := step.when.wrong()) is not None:
            yield RuleViolation(f"{path}.when", *wrong)
        if "abandon_ms" in dict(step.value) and (step.do != "acquire" or step.lose is not None):
            remedy = "it only on an acquire without `lose`"
            yield RuleViolation(f"{path}.value.abandon_ms", f"this field for a {step.do}", remedy)
        if step.do == "die" and step.grant is None:
            yield RuleViolation(
                path, "a client that dies without a lock", "the `grant` that the client holds, or no `die` step"
            )
        needed = {"acquire": ("lease_ms", "wait_ms"), "write": ("data",)}.get(step.do, ())
        if missing := [name for name in needed if name not in dict(step.value)]:
            yield RuleViolation(
                f"{path}.value", f"no {' and no '.join(missing)}", f"{', '.join(needed)} of the {step.do}"
            )
        if step.do == "acquire":
            if step.grant in named:
                yield RuleViolation(f"{path}.grant", f"{step.grant} a second time", "a unique name")
            named.add(step.grant or "")
        elif step.grant is not None and step.grant not in named:
            yield RuleViolation(
                f"{path}.grant", f"{step.grant}, which no earlier acquire defines", "the grant of an earlier acquire"
            )
        elif step.do in GRANT_STEPS and step.grant is None and not {"token", "grant"} & dict(step.value).keys():
            found = f"a call on a lock that client {step.client} has not acquired"
            yield RuleViolation(path, found, "an earlier acquire by this client, its `grant`, or a token")
        elif not step.key and {"token", "grant"} & dict(step.value).keys():
            yield RuleViolation(f"{path}.key", "nothing", "a key, because the steps use several")


def _faults(scenario: Scenario) -> Iterator[RuleViolation]:
    try:
        capabilities, lacking = fault_plan.capabilities(scenario), fault_plan.lacking_features(scenario)
        system = systems.create(scenario.system, scenario.mutant)
        ports, files = (MAIN_PORT, *other_ports(system)), data_files(system)
        roles, has_leader = fault_plan.roles(scenario), fault_plan.has_leader(scenario)
    except UnknownNameError:
        return
    if scenario.recovery == RECOVER_QUORUM and Capability.KILL not in capabilities:
        remedy = "all, or a place that can kill nodes, such as local"
        yield RuleViolation("recovery", f"quorum at the place {scenario.place}", remedy, ("place",))
    if scenario.nemesis == (RANDOM_THROUGHOUT,) and scenario.time_limit_ns < RANDOM_NS_MIN:
        found = f"random in a run of {format_duration(scenario.time_limit_ns)}, in which no fault fits"
        remedy = f"a time limit of at least {format_duration(RANDOM_NS_MIN)}, or a list of faults"
        yield RuleViolation("nemesis", found, remedy, ("nemesis", "time_limit"))
        return
    services = scenario.other_services()
    memory_min = getattr(places.load(scenario.place), "memory_min_bytes", 0)
    for position, written in enumerate(scenario.nemesis):
        path, spec = f"nemesis[{position}]", stories.with_stand_ins(written, scenario)
        memory = dict(spec.options).get("memory")
        if isinstance(memory, int) and 2**20 <= memory < memory_min:
            remedy = f"at least {memory_min / 2**20:g}MiB, the container engine's minimum"
            found = f"{memory} bytes at the place {scenario.place}"
            yield RuleViolation(f"{path}.memory", found, remedy, (path, "place"))
        known = (scenario.workload.clients, lacking, ports, files, roles, has_leader)
        for service in other_services.named(spec, services):
            if violation := _service_fault(spec, service, path, is_backend=service in scenario.backends()):
                yield violation
                break
        for problem in validate(spec, _hosts(scenario, spec), scenario.time_limit_ns, capabilities, *known):
            rests_on: tuple[str, ...] = (path, "nodes", "time_limit", "place", "library", "roles")
            if problem.field == "target" and spec.fault in KINDS and KINDS[spec.fault].aims is TargetType.CLIENTS:
                rests_on += ("workload.clients", "workload.steps")
            names_roles = scenario.roles and problem.found.startswith("no node")
            remedy = f"{problem.remedy}, {', '.join(scenario.roles)}" if names_roles else problem.remedy
            yield RuleViolation(f"{path}.{problem.field}", problem.found, remedy, rests_on)


def _hosts(scenario: Scenario, spec: FaultSpec) -> Sequence[str]:
    """Return the nodes, and the other services too unless the fault chooses among the nodes."""
    nodes, services = scenario.node_names(), scenario.other_services()
    if other_services.named(spec, services):
        return (*nodes, *services)
    of_links = spec.fault in KINDS and KINDS[spec.fault].aims is TargetType.LINKS
    if of_links and len(nodes) == 1 and spec.partition_shape is None:  # a lone node has links to its backends
        return (*nodes, *scenario.backends())
    return nodes


def _service_fault(spec: FaultSpec, service: str, path: str, *, is_backend: bool) -> RuleViolation | None:
    """Return what the fault cannot do to a service that is not a node, if anything."""
    found = f"for {service}, which is not a node"
    if spec.fault not in other_services.BACKEND_KINDS:
        remedy = "a node, or a fault of the service's process, links, disk or clock"
        return RuleViolation(f"{path}.fault", f"{spec.fault} {found}", remedy)
    if spec.fault not in other_services.KINDS and not is_backend:
        remedy = f"{service} in the nodes' `depends_on` if they use it, or one of {', '.join(other_services.KINDS)}"
        return RuleViolation(f"{path}.fault", f"{spec.fault} {found} or a service that the nodes depend on", remedy)
    if spec.shape not in (None, "one", "one-way"):  # the others are about a majority of the nodes
        return RuleViolation(f"{path}.shape", f"{spec.shape} {found}", "the shape one or one-way, or `cuts`")
    if spec.linked_clients:
        return RuleViolation(f"{path}.cuts", f"a client's link together with a cut {found}", "separate faults")
    return None


def _client_links(scenario: Scenario) -> Iterator[RuleViolation]:
    """Reject cuts of client links in a scenario that also uses wire faults, lost replies or `wire: true`.

    Those route the clients through the harness's proxies, which bypass the links.
    """
    linked = [position for position, spec in enumerate(scenario.nemesis) if spec.linked_clients]
    if not linked:
        return
    named = {kind for spec in scenario.nemesis for kind in (spec.fault, *spec.named_kinds)}
    proxied = sorted(named & {LOSE_REPLY, *WIRE_FAULTS}) or (["`wire: true`"] if scenario.workload.wire else [])
    for position in linked if proxied else ():
        found = f"a client's link together with {proxied[0]}"
        yield RuleViolation(f"nemesis[{position}].cuts", found, "one of them: each needs its own route for the clients")


def resolved(scenario: Scenario, faults: Sequence[FaultSpec]) -> Scenario:
    """Return the scenario with its planned faults replaced by those that actually ran, for repro.yaml.

    Coverage minimums are lowered to what those faults can reach, so that an interrupted run can be repeated. A
    simulated scenario is returned unchanged, because its seed reproduces the faults exactly. So is a story, which
    names and times would tie to this run's elections.
    """
    if places.loop_factory(scenario.place) is not None or story.is_story(scenario):
        return scenario
    # On a slow machine the load went on for late faults, and so must the replay's.
    ends_ns = [(fault.at_ns or 0) + fault.for_ns for fault in faults if fault not in scenario.nemesis]
    happened = replace(scenario, nemesis=tuple(faults), time_limit_ns=max([scenario.time_limit_ns, *ends_ns]))
    most = coverage_bounds(happened)
    coverage = {
        name: min(demand, most[name].most) if name in most else demand for name, demand in scenario.coverage.items()
    }
    return replace(happened, coverage=coverage)


def _coverage(scenario: Scenario) -> Iterator[RuleViolation]:
    bounds = coverage_bounds(scenario)
    for name, demand in scenario.coverage.items():
        if name in bounds and demand > bounds[name].most:
            bound = bounds[name]
            remedy = f"at most {bound.most}, the maximum for {bound.source}"
            yield RuleViolation(f"coverage.{name}", str(demand), remedy, bound.rests_on)


def _expectation(scenario: Scenario) -> Iterator[RuleViolation]:
    """Reject expectations that the checker can never meet."""
    fit = [claim for claim in CLAIMS if claim not in NEVER_INVALID]
    for name, claims, never, possible in (
        ("invalid", scenario.expect.invalid, "which is never violated", fit),
        ("excused", scenario.expect.excused, "which has no assumption that a fault can break", EXCUSABLE),
    ):
        for position, claim in enumerate(claims):
            field = f"expect.{name}[{position}]"
            if claim not in possible:
                yield RuleViolation(field, f"{claim}, {never}", f"some of {', '.join(possible)}")
            elif claim not in (*scenario.checks, asserted.CLAIM, log_messages.CLAIM):
                checked = [one for one in scenario.checks if one in possible]
                remedy = "a check that the scenario has: " + (
                    f"one of {', '.join(checked)}" if checked else "add it to checks"
                )
                yield RuleViolation(field, claim, remedy, ("checks",))


class _Bound(NamedTuple):
    most: int
    source: str
    rests_on: tuple[str, ...]


def coverage_bounds(scenario: Scenario) -> dict[str, _Bound]:
    """Return the known upper bounds on the coverage that a run of the scenario can reach."""
    spec, time_limit_ns = scenario.workload, scenario.time_limit_ns
    faults = _drawn(scenario) * scenario.repeat
    bounds = {
        "operations": _Bound(
            int(spec.rate * time_limit_ns / 1e9),
            f"{plain(spec.rate)}/s for {format_duration(time_limit_ns)}",
            ("workload.rate", "time_limit"),
        ),
        "nodes_with_clients": _Bound(
            min(scenario.nodes, spec.clients),
            f"{counted(spec.clients, 'client')} on {counted(scenario.nodes, 'node')}",
            ("nodes", "workload.clients"),
        ),
        "faults": _Bound(
            sum(_times(fault, time_limit_ns) for fault in faults),
            "the faults of nemesis",
            ("nemesis", "time_limit"),
        ),
    }
    for name, group in FAULT_KINDS.items():
        times = sum(_times(fault, time_limit_ns) for fault in faults if fault.fault in group)
        bounds[name] = _Bound(times, f"the {' and '.join(group)} faults of nemesis", ("nemesis", "time_limit"))
    if any(fault.is_walk for fault in scenario.nemesis):  # the cluster decides how many faults fit
        return {name: bounds[name] for name in ("operations", "nodes_with_clients")}
    if not scenario.nemesis and spec.overrun == 0 and not kinds.abandons(spec.kind):
        for name in ("expiries", "ghosts"):
            bounds[name] = _Bound(0, "a run without faults or overrun", ("nemesis", "workload.overrun"))
    return bounds


def _drawn(scenario: Scenario) -> tuple[FaultSpec, ...]:
    try:
        return fault_plan.faults(scenario)
    except (UnknownNameError, PromiseError):  # reported elsewhere
        return scenario.nemesis


def _times(spec: FaultSpec, time_limit_ns: int) -> int:
    """Return how many times a fault can start and end within the time limit."""
    room_ns = time_limit_ns - spec.for_ns - first_start_ns(spec)
    if room_ns < 0:
        return 0
    return 1 if spec.every_ns is None else 1 + room_ns // spec.every_ns
