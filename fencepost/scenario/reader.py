"""Reads and validates scenario files."""

from __future__ import annotations

import contextlib
import os
import unicodedata
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, get_args

from checker import CLAIMS
from checker.claims.coverage import MINIMUM_KEYS
from checker.promises import ConnectsTo, Quorum
from cluster import mutants, places, quantities, registry, systems
from cluster.address import split_address
from cluster.node.follower_progress import DEFAULT_SIZES
from cluster.places.networks.selection import NAMES as NETWORKS
from cluster.places.simulation_options import DEFAULT_OPTIONS, SimulationOptions
from cluster.plurals import counted
from cluster.systems.base import node_counts
from cluster.venvs.interpreters import A_PYTHON, specifier
from fencepost.basics.run_folder import RunFolder
from fencepost.scenario import (
    adapters,
    container_fields,
    container_replay,
    credentials,
    hosts_file,
    lock_test,
    replay_code_lookup,
    reproduces,
    stored_disconnects,
    story,
    unmasked_names,
)
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.model import (
    NODES_MAX,
    OVERTAKING_NS,
    PROGRESS_NS,
    RECOVER_ALL,
    RECOVER_QUORUM,
    RECOVERY_NS,
    SETTLE_FROM_LOG,
    SETTLE_NOTHING,
    Expectation,
    Scenario,
)
from fencepost.scenario.nemesis import read_nemesis, read_roles
from fencepost.scenario.retargeting import retargeted
from fencepost.scenario.rules.truncation import with_time_limit
from fencepost.scenario.rules.validation import rule_violations
from fencepost.scenario.syntax import value_parsers
from fencepost.scenario.syntax.value_parsers import A_TIME_LIMIT, COUNT_MAX, SEED_MAX, TIME_LIMIT_NS_MAX
from fencepost.scenario.syntax.yaml_document import (
    Document,
    InvalidValueError,
    Item,
    Problem,
    ScenarioError,
    choice,
    match_name,
    one_of,
    open_yaml,
)
from fencepost.scenario.workload import (
    LIBRARY_PLACEHOLDER,
    PLACEHOLDER,
    WORKLOAD_FIELDS,
    read_workload,
)
from nemesis.spec import FaultSpec
from workloads import kinds
from workloads.spec import WorkloadSpec

FIELDS = (
    "name",
    "system",
    "library",
    "version",
    "python",
    "mutant",
    "place",
    "servers",
    "image",
    "compose",
    "leader",
    "replica",
    "auth",
    "tls",
    "ready_timeout",
    "hosts",
    "network",
    "outside",
    "nodes",
    "snapshot_every",
    "simulation",
    "seed",
    "time_limit",
    "assumptions",
    "roles",
    "repeat",
    "workload",
    "nemesis",
    "recovery",
    "checks",
    "fail_on_log",
    "coverage",
    "expect",
    "reproduces",
    "test",
)
_GUESSES = {"steps": "workload.steps", "load": "workload.load", "faults": "nemesis", "adapter": "library"}
#: With a snapshot after every entry, the log would have no entries to replicate.
SNAPSHOT_EVERY_MIN = 2
NAME_CHARACTERS_MAX = 100
ROUNDS_MAX = 10_000
#: The remedy for a place that needs hosts and has none.
_NEEDED_HOSTS = "the path of a hosts file for the place {place} (`fencepost docs ssh`), here or with --hosts FILE"
_A_SERVER = "HOST:PORT, such as 127.0.0.1:6379"
NO_CLAIMS: tuple[str, ...] = ()
_A_NAME = f"a name: one line of at most {NAME_CHARACTERS_MAX} printable characters"


def load(path: Path, *, with_hosts: bool = True) -> Scenario:
    """Read and validate a scenario file. Raises ScenarioError listing every problem.

    Pass `with_hosts=False` to skip checking the hosts, if the place, nodes or hosts will be overridden. Custom systems
    and places are looked for in the file's directory, in the current directory, beside the adapter and, for a file in
    a run directory, where that run found them.
    """
    scenario, document = _read(path)
    if registry.is_own(scenario.system) or registry.is_own(scenario.place):
        registry.extend_import_path(
            path.parent,
            Path.cwd(),
            *replay_code_lookup.source_folders(RunFolder(path.parent), replay_code_lookup.SYSTEM),
        )
        adapters.add_system_folder(scenario.library, path)
    scenario = container_replay.relocated(scenario, RunFolder(path.parent))
    scenario = hosts_file.relocated(scenario, RunFolder(path.parent))
    scenario = _with_node_count(container_fields.with_node_services(scenario, document))
    _validate(scenario, document, with_hosts=with_hosts)
    return replace(scenario, path=_without_links(path))


def for_test(
    library: str,
    test: LockTestSpec,
    path: Path | None = None,
    *,
    system: str | None = None,
    compose: Sequence[str] = (),
    hosts: str | None = None,
) -> Scenario:
    """Return the scenario for `fencepost test` on an adapter, looked up beside `path`. Raises ScenarioError.

    The Compose files `compose` replace those that the adapter names, and so do the hosts in the file `hosts`.
    """
    scenario = _for_adapter(library, path, system, compose, hosts)
    checks = _default_claims(scenario.workload, scenario.checks)
    return override(replace(scenario, time_limit_ns=test.usual_ns, checks=checks, test=test))


def load_for(file: Path, library: str, path: Path, compose: Sequence[str] = (), hosts: str | None = None) -> Scenario:
    """Read the scenario `file` and point it at an adapter, looked up beside `path`. Raises ScenarioError."""
    lock = _for_adapter(library, path, None, compose, hosts)
    override(replace(lock, checks=()))  # an unknown adapter must be reported before the faults that it cannot take
    return override(retargeted(read(file), lock))


def _for_adapter(
    library: str, path: Path | None, system: str | None, compose: Sequence[str], hosts: str | None
) -> Scenario:
    """Return an unvalidated scenario, without faults, of the servers and the checks that an adapter implies."""
    beside = path or Path(Path(library).name)
    registry.extend_import_path(beside.parent, Path.cwd())
    adapters.add_system_folder(library, beside)
    defaults = adapters.defaults(library, beside)
    cluster = container_fields.of_adapter(defaults.adapter).with_files(compose)
    scenario = Scenario(
        f"test-{Path(library).name}"[:NAME_CHARACTERS_MAX],
        replace(LIBRARY_PLACEHOLDER, asks=defaults.asks, handover=defaults.handover),
        LockTestSpec().usual_ns,
        system or _default_system(library, defaults),
        library,
        place="local" if cluster.deployment is None else "docker",
        checks=defaults.checks,
        path=path,
    )
    if hosts is not None:
        return _on_hosts(scenario, hosts)
    scenario = container_fields.with_node_services(cluster.applied_to(scenario), Document(str(path or library)))
    return _with_node_count(scenario)


def _on_hosts(scenario: Scenario, hosts: str) -> Scenario:
    """Return the scenario on the hosts in a file, with its system's usual number of nodes if there are enough hosts."""
    if scenario.system == systems.GENERIC:
        remedy = 'a `server` that starts a node on a host, such as "my_system:MyServer" (`fencepost docs ssh`)'
        raise ScenarioError([Problem(str(scenario.library), None, "server", "nothing", remedy)])
    available = len(hosts_file.load(Path(hosts)))
    nodes = systems.default_nodes(scenario.system)
    with contextlib.suppress(registry.UnknownNameError):  # validation reports it
        nodes = max(min(nodes, available), node_counts(systems.create(scenario.system)).least)
    return replace(scenario, place="ssh", hosts=os.path.abspath(hosts), nodes=nodes)


def _default_system(library: str | None, defaults: adapters.Defaults) -> str:
    """Return the system of a scenario that names none. Validation requires servers or containers for GENERIC."""
    return defaults.system or ("lockd" if library is None else systems.GENERIC)


def _with_node_count(scenario: Scenario) -> Scenario:
    """Fill in the default number of nodes if the file gives none, and their names."""
    if scenario.deployment is not None:
        return replace(scenario, nodes=scenario.nodes or len(scenario.deployment.services) or 1).with_service_names()
    return replace(scenario, nodes=scenario.nodes or len(scenario.servers) or systems.default_nodes(scenario.system))


def _without_links(path: Path) -> Path:
    """Resolve symbolic links in the path, because a run repoints `store/latest` and then reads the file again."""
    real = os.path.realpath(path)
    if real == os.path.abspath(path):
        return path
    return Path(real if path.is_absolute() else os.path.relpath(real))


def read(path: Path) -> Scenario:
    """Parse a scenario file without checking that it can run here. Raises ScenarioError."""
    scenario, document = _read(path)
    document.finish()
    return _with_node_count(scenario)


def read_if_intact(path: Path) -> Scenario | None:
    """Return `read` of a stored scenario; None if the file is missing or damaged."""
    try:
        return read(path)
    except ScenarioError:
        return None


def _read(path: Path) -> tuple[Scenario, Document]:
    root = open_yaml(path, "a scenario")
    if root.has_field("scenarios"):
        remedy = "a scenario (run a suite with `fencepost suite`)"
        raise ScenarioError([Problem(str(path), None, "", "a suite", remedy)])
    return _scenario(root, path), root.document


def override(
    scenario: Scenario,
    *,
    place: str | None = None,
    hosts: Path | None = None,
    network: str | None = None,
    seed: int | None = None,
    nodes: int | None = None,
    time_limit_ns: int | None = None,
    version: str | None = None,
    server_version: str | None = None,
) -> Scenario:
    """Apply command-line overrides and validate again. Raises ScenarioError.

    A shorter time limit also scales down the faults, leases and coverage.
    """
    if time_limit_ns is not None and 0 < time_limit_ns < scenario.time_limit_ns:
        scenario = with_time_limit(scenario, time_limit_ns)
    changed = replace(
        scenario,
        place=scenario.place if place is None else match_name(place, places.names()) or place,
        hosts=scenario.hosts if hosts is None else os.path.abspath(hosts),
        network=scenario.network if network is None else network,
        seed=scenario.seed if seed is None else seed,
        nodes=scenario.nodes if nodes is None else nodes,
        time_limit_ns=scenario.time_limit_ns if time_limit_ns is None else time_limit_ns,
        version=scenario.version if version is None else version,
        server_version=scenario.server_version if server_version is None else server_version,
    )
    document = Document(str(scenario.path) if scenario.path else scenario.name)
    if changed.network not in (None, *NETWORKS):
        document.add_problem("network", repr(changed.network), choice(str(changed.network), NETWORKS))
    for field, value, low, high in (("nodes", changed.nodes, 1, NODES_MAX), ("seed", changed.seed, 0, SEED_MAX)):
        if not low <= value <= high:
            document.add_problem(field, repr(value), f"a whole number from {low} to {high}")
    if changed.time_limit_ns > TIME_LIMIT_NS_MAX:
        document.add_problem("time_limit", quantities.format_duration(changed.time_limit_ns), A_TIME_LIMIT)
        document.finish()  # planning the faults of such a long run would take too long
    if changed.time_limit_ns <= 0:
        document.add_problem("time_limit", quantities.format_duration(changed.time_limit_ns), "more than 0s")
    _validate(changed, document)
    return changed


def _validate(scenario: Scenario, document: Document, *, with_hosts: bool = True) -> None:
    """Validate the scenario as a whole, skipping rules that depend on an unreadable field."""
    unmasked_names.register(scenario)
    justified = [
        complaint
        for complaint in rule_violations(scenario)
        if not any(document.broken(field) for field in (complaint.field, *complaint.rests_on))
    ]
    seen_in_script = set()
    for complaint in justified:
        if "workload.steps" in complaint.rests_on:  # one wrong name would be reported at each of its uses
            if (complaint.found, complaint.remedy) in seen_in_script:
                continue
            seen_in_script.add((complaint.found, complaint.remedy))
        document.add_problem(complaint.field, complaint.found, complaint.remedy)
    if with_hosts:
        _validate_hosts(scenario, document)
    document.finish()


def _validate_hosts(scenario: Scenario, document: Document) -> None:
    """Validate the hosts file if the place needs one."""
    try:
        if not places.needs_hosts(scenario.place):
            return
    except registry.UnknownNameError:
        return
    if scenario.hosts is None:
        if not document.broken("hosts"):
            document.add_problem("hosts", "nothing", _NEEDED_HOSTS.format(place=scenario.place))
        return
    try:
        hosts = hosts_file.load(Path(scenario.hosts))
    except ScenarioError as problem:
        document.problems += problem.problems
        return
    if len(hosts) < scenario.nodes and not document.broken("nodes"):
        found = f"{counted(scenario.nodes, 'node')} on {counted(len(hosts), 'host')} ({scenario.hosts})"
        document.add_problem("nodes", found, "a host for each node: fewer nodes, or more hosts")


def _scenario(root: Item, path: Path) -> Scenario:
    fields = root.top_fields(FIELDS, _GUESSES)
    library = fields.get("library", value_parsers.text("the name of a library's adapter, such as redis-py"), None)
    usual = PLACEHOLDER if library is None else LIBRARY_PLACEHOLDER
    test = fields.get("test", lock_test.read, LockTestSpec()) if "test" in fields else None
    for name in (*lock_test.GENERATED, "roles", "repeat"):
        if test is not None and name in fields:
            root.document.add_problem(name, "both this field and `test`", f"no {name}: each case of a test has its own")
    defaults = adapters.defaults(library, path)
    workload = (
        usual
        if test
        else fields.need(
            "workload",
            lambda item: read_workload(item, usual, defaults.adapter),
            usual,
            f"the fields {', '.join(WORKLOAD_FIELDS)}",
        )
    )
    roles: dict[str, str] = fields.get("roles", read_roles, {})
    nemesis: tuple[FaultSpec, ...] = fields.get("nemesis", lambda item: read_nemesis(item, roles), ())
    if test:
        time_limit_ns = test.usual_ns
    elif workload.steps is None and "workload" not in root.document.misspelt:
        time_limit_ns = fields.need("time_limit", value_parsers.time_limit_ns, 1, quantities.A_DURATION)
    else:
        time_limit_ns = fields.get("time_limit", value_parsers.time_limit_ns, 0)
    place = fields.get("place", value_parsers.known(places.names(), "the name of a place"), None)
    inherits = "servers" not in fields and place in (None, "docker")
    cluster = container_fields.read(
        fields, path.parent, container_fields.of_adapter(defaults.adapter if inherits else None)
    )
    anywhere = "docker" if cluster.deployment else "existing" if "servers" in fields else "local"
    system = _default_system(library, defaults)
    assumptions: dict[str, Any] = fields.get("assumptions", _assumptions, {})
    versions: dict[str, str | None] = fields.get("version", _versions, {})
    scenario = Scenario(
        name=fields.get("name", _name, path.stem),
        system=fields.get("system", value_parsers.known(systems.names(), "the name of a system"), system),
        library=library,
        version=versions.get("library"),
        server_version=versions.get("server"),
        python=fields.get("python", lambda item: _python(item, library), None),
        mutant=fields.get("mutant", _mutant, None),
        place=place or anywhere,
        servers=fields.get("servers", lambda item: item.each("addresses", credentials.read_server), ()),
        hosts=fields.get("hosts", value_parsers.path(path.parent, "a hosts file"), None),
        network=fields.get("network", one_of(NETWORKS), None),
        outside=fields.get("outside", lambda item: item.each("addresses", _server), ()),
        snapshot_every=fields.get("snapshot_every", lambda item: item.integer(SNAPSHOT_EVERY_MIN, COUNT_MAX), None),
        simulation=fields.get("simulation", _simulation, DEFAULT_OPTIONS),
        seed=fields.get("seed", lambda item: item.integer(0, SEED_MAX), 0),
        time_limit_ns=time_limit_ns,
        **assumptions,
        workload=replace(workload, asks=defaults.asks, handover=defaults.handover),
        nemesis=tuple(stored_disconnects.as_meant(spec, path.name, fields) for spec in nemesis),
        recovery=fields.get("recovery", one_of((RECOVER_ALL, RECOVER_QUORUM)), RECOVER_ALL),
        checks=fields.get("checks", _claims, _default_claims(workload, defaults.checks)),
        coverage=fields.get("coverage", _coverage, {}),
        expect=fields.get("expect", _expectation, Expectation()),
        reproduces=fields.get("reproduces", lambda item: reproduces.read(item, root), None),
        path=path,
        test=test,
        fail_on_log=fields.get("fail_on_log", value_parsers.log_patterns, ()),
        roles=roles,
        repeat=fields.get("repeat", lambda item: item.integer(1, ROUNDS_MAX), 1),
    )
    if workload.keepers is None and (_is_replay(scenario, path) or story.is_story(scenario)):
        scenario = replace(scenario, workload=replace(scenario.workload, keepers=0))
    return cluster.applied_to(replace(scenario, time_limit_ns=time_limit_ns or story.time_limit_ns(scenario)))


def _is_replay(scenario: Scenario, path: Path) -> bool:
    """Return whether a run wrote the file. It then had only the keepers that it states."""
    is_repro = scenario.reproduces is not None or path == RunFolder(path.parent).repro
    return is_repro or adapters.replayed_directory(scenario) is not None


def _python(item: Item, library: str | None) -> str:
    if library is None:
        raise InvalidValueError(item.found(), "no `python`: it applies only to the clients of a library")
    if specifier(request := item.text(A_PYTHON)) is None:
        raise InvalidValueError(item.found(), A_PYTHON)
    return request


def _versions(item: Item) -> dict[str, str | None]:
    """Return the requested versions of library and server.

    A scalar `version:` is stored in `library`, and means the system's version if no library is tested.
    """
    if not item.is_mapping():
        return {"library": item.text("the system's version, or {library: ..., server: ...}")}
    names = "library", "server"
    fields = item.fields(names)
    return {name: fields.get(name, value_parsers.text(f"the {name}'s version"), None) for name in names}


def _server(item: Item) -> str:
    text = item.text(_A_SERVER)
    if "@" in text or "/" in text:  # not repeated, because it may contain a password
        raise InvalidValueError("a URL", _A_SERVER)
    if split_address(text) is None:
        raise InvalidValueError(item.found(), _A_SERVER)
    return text


def _default_claims(workload: WorkloadSpec, claims: Sequence[str]) -> tuple[str, ...]:
    """Return the claims, omitting `resource` if the workload does not use the resource."""
    return tuple(claim for claim in claims if claim != "resource" or kinds.uses_resource(workload.kind))


def _assumptions(item: Item) -> dict[str, Any]:
    """Return the fields of `Scenario` that `assumptions` sets."""

    def parse(error: Item) -> float:
        share = value_parsers.share(error)
        if share >= 1:
            raise InvalidValueError(error.found(), "less than 100%")
        return share

    bounds = "clock_error", "late", "leader_changes", "progress", "overtaking", "recovery"
    fields = item.fields((*bounds, "connects_to", "quorum", "expiry_factor", "settle"))
    return {
        "clock_error": fields.get("clock_error", parse, 0.01),
        "late_ns": fields.get("late", value_parsers.duration_ns, None),
        "settle": fields.get("settle", one_of((SETTLE_FROM_LOG, SETTLE_NOTHING)), SETTLE_FROM_LOG) == SETTLE_FROM_LOG,
        "leader_changes_max": fields.get("leader_changes", lambda changes: changes.integer(0, COUNT_MAX), None),
        "progress_ns": fields.get("progress", value_parsers.duration_ns, PROGRESS_NS),
        "overtaking_ns": fields.get("overtaking", value_parsers.duration_ns, OVERTAKING_NS),
        "recovery_ns": fields.get("recovery", value_parsers.duration_ns, RECOVERY_NS),
        "connects_to": fields.get("connects_to", one_of(get_args(ConnectsTo)), None),
        "quorum": fields.get("quorum", one_of(get_args(Quorum)), None),
        "expiry_factor": fields.get("expiry_factor", _expiry_factor, None),
    }


def _expiry_factor(item: Item) -> float:
    factor = item.number()
    if factor is None or not 1 <= factor <= 10:
        raise InvalidValueError(item.found(), "a number from 1 to 10")
    return factor


def _simulation(item: Item) -> SimulationOptions:
    fields = item.fields(("late", "election", "chunk", "entries", "batch"))
    return SimulationOptions(
        late=fields.get("late", value_parsers.share, DEFAULT_OPTIONS.late),
        election_ms=fields.get("election", value_parsers.lease_ms, None),
        chunk_bytes=fields.get("chunk", lambda size: size.integer(1, DEFAULT_SIZES.chunk_bytes), None),
        append_entries=fields.get("entries", lambda size: size.integer(1, DEFAULT_SIZES.append_entries), None),
        batch_ms=fields.get("batch", value_parsers.duration_ms, DEFAULT_OPTIONS.batch_ms),
    )


def _coverage(item: Item) -> dict[str, int]:
    fields = item.fields(MINIMUM_KEYS)
    return {name: fields.get(name, lambda demand: demand.integer(0, COUNT_MAX), 0) for name in fields.items}


def _expectation(item: Item) -> Expectation:
    if item.is_mapping():
        fields = item.fields(("invalid", "excused", "tolerated"))
        if "tolerated" in fields and "invalid" not in fields:
            raise InvalidValueError("tolerated without invalid", "invalid too, with the checks that must fail")
        if "excused" in fields and "invalid" not in fields:
            return Expectation(excused=fields.get("excused", _claims, NO_CLAIMS))
        if "excused" in fields:
            raise InvalidValueError("both invalid and excused", "one of them")
        invalid = fields.need("invalid", _claims, NO_CLAIMS, "a list of checks")
        return Expectation(invalid, tolerated=fields.get("tolerated", _claims, NO_CLAIMS))
    remedy = "valid, {invalid: [checks]} or {excused: [checks]}"
    if item.text(remedy) != "valid":
        raise InvalidValueError(item.found(), remedy)
    return Expectation()


def _claims(item: Item) -> tuple[str, ...]:
    """Read a non-empty list of distinct claims."""
    claims = item.each("checks", one_of(CLAIMS))
    if item.is_empty():
        raise InvalidValueError(item.found(), "at least one check")
    for claim in CLAIMS:
        if claims.count(claim) > 1:
            raise InvalidValueError(f"{claim} twice", "each check once")
    return claims


def _name(item: Item) -> str:
    name = unicodedata.normalize("NFC", item.text(_A_NAME))  # macOS may store accents decomposed
    # The zero-width joiner in emoji sequences does not count as printable.
    if not name.strip() or not name.replace("\u200d", "").isprintable() or len(name) > NAME_CHARACTERS_MAX:
        raise InvalidValueError(item.found(), _A_NAME)
    return name


def _mutant(item: Item) -> str:
    return one_of(mutants.names())(item)
