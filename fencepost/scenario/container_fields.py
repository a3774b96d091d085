"""Reads, validates and writes the fields that describe the user's own containers, in a scenario or an adapter."""

from __future__ import annotations

import contextlib
import difflib
import json
import os
import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

import yaml

from cluster import places, redaction, systems
from cluster.container_spec import ADD_MEMBER, REMOVE_MEMBER, Deployment, Probe
from cluster.errors import PlaceError
from cluster.libraries.adapter_metadata import CLUSTER_FIELDS, Adapter
from cluster.quantities import format_duration
from cluster.registry import UnknownNameError
from cluster.systems.credentials import Tls
from fencepost.scenario import container_replay, credentials, fault_plan, hosts_file
from fencepost.scenario.credentials import Auth, CredentialError
from fencepost.scenario.model import NODES_MAX, Scenario
from fencepost.scenario.syntax import value_parsers, yaml_parsing
from fencepost.scenario.syntax.yaml_document import Document, Fields, InvalidValueError, Item, ScenarioError
from nemesis import kinds

_AN_IMAGE = "an image, such as redis:7.2"
_A_SERVICE = "a service's name, or NAME:PORT"
_COMMON = ("port", "substitute", "variables", "data", "previous", "commands")
_A_PROBE = "a path such as /leader, {http: PATH, match: REGEX} or {command: COMMAND, match: REGEX}"
_http_path = value_parsers.matching(r"/[!-~]*", _A_PROBE)
_PROBES = ("leader", "replica")
#: The default pattern of `replica`: the two fields of a JSON object, in either order.
_REPLICA_JSON = r'(?s)\A(?=.*?"position"\s*:\s*"?(?P<position>[\w.]+))(?=.*?"digest"\s*:\s*(?P<digest>"[^"]*"|-?\d+))'


@dataclass(frozen=True, slots=True)
class Cluster:
    """The values of CLUSTER_FIELDS. `nodes` is 0 if it is not given."""

    deployment: Deployment | None = None
    leader: Probe | None = None
    nodes: int = 0
    ready_timeout_ns: int | None = None
    auth: Auth = field(default_factory=Auth)
    tls: Tls | None = None
    replica: Probe | None = None

    def with_files(self, files: Sequence[str]) -> Cluster:
        """Return the cluster with other Compose files, if any are given, and the same services and port."""
        if not files:
            return self
        kept = self.deployment if self.deployment and self.deployment.files else Deployment()
        return replace(self, deployment=replace(kept, files=tuple(map(os.path.abspath, files))), nodes=0)

    def applied_to(self, scenario: Scenario) -> Scenario:
        return replace(
            scenario,
            deployment=self.deployment and replace(self.deployment, leader=self.leader, replica=self.replica),
            nodes=self.nodes,
            ready_timeout_ns=self.ready_timeout_ns,
            auth=self.auth,
            tls=self.tls,
        )


def read(fields: Fields, folder: Path, defaults: Cluster) -> Cluster:
    """Read CLUSTER_FIELDS, whose paths are relative to `folder`. Absent ones are taken from `defaults`."""
    own = _deployment(fields, folder)
    for name in _PROBES:
        if name in fields and own is None and defaults.deployment is None:
            fields.document.add_problem(name, "this field without containers", "`compose` or `image` as well")
    return Cluster(
        own or defaults.deployment,
        fields.get("leader", _probe, defaults.leader),
        fields.get("nodes", lambda item: item.integer(1, NODES_MAX), 0 if own and own.files else defaults.nodes),
        fields.get("ready_timeout", value_parsers.time_limit_ns, defaults.ready_timeout_ns),
        fields.get("auth", lambda item: credentials.read_auth(item, folder), defaults.auth),
        fields.get("tls", lambda item: credentials.read_tls(item, folder), defaults.tls),
        fields.get("replica", _replica, defaults.replica),
    )


def of_adapter(adapter: Adapter | None) -> Cluster:
    """Return the cluster that an adapter describes. Raises ScenarioError."""
    if adapter is None or not adapter.cluster:
        return Cluster()
    said = dict(adapter.cluster)
    whole = "compose" in said or "image" in said
    if not _is_probe(said.get("replica"), misspelt=whole):  # an earlier release left this name to the adapter
        said.pop("replica", None)
    if not whole:
        # Such an adapter may have its own use for these names, but a probe also serves a scenario's containers.
        said = {name: said[name] for name in _PROBES if _is_probe(said.get(name))}
    document = Document(str(adapter.file))
    node = yaml.compose(json.dumps(said, default=str, skipkeys=True, ensure_ascii=False), yaml.SafeLoader)
    assert node is not None
    fields = Item(document, "", node).fields(CLUSTER_FIELDS)
    if whole:
        found = read(fields, adapter.file.parent, Cluster())
    else:
        found = Cluster(leader=fields.get("leader", _probe, None), replica=fields.get("replica", _replica, None))
    if document.problems:
        raise ScenarioError(replace(problem, line=None) for problem in document.problems)
    return found


def _is_probe(value: object, *, misspelt: bool = False) -> bool:
    """Return whether an adapter's attribute is meant as a probe. With `misspelt`, similar field names count too."""
    if not isinstance(value, dict):
        return str(value).startswith("/")
    if misspelt:
        return any(difflib.get_close_matches(str(key), ("http", "command", "match"), cutoff=0.8) for key in value)
    return "http" in value or "command" in value


def _deployment(fields: Fields, folder: Path) -> Deployment | None:
    if "image" in fields and "compose" in fields:
        fields.document.add_problem("image", "both image and compose", "one of them")
    if "compose" in fields:
        return fields.get("compose", lambda item: _compose(item, folder), Deployment())
    return fields.get("image", _image, Deployment(image="")) if "image" in fields else None


def compose_files(item: Item, folder: Path) -> tuple[str, ...]:
    """Read one path or a list of them, relative to `folder`."""
    if item.is_empty():
        raise InvalidValueError(item.found(), "the path of a Compose file")
    return item.each("paths", value_parsers.path(folder)) if item.is_list() else (value_parsers.path(folder)(item),)


def _compose(item: Item, folder: Path) -> Deployment:
    files = partial(compose_files, folder=folder)
    if not item.is_mapping():
        return Deployment(files(item))
    fields = item.fields(("file", "services", *_COMMON))
    services: tuple[str, ...] = fields.get("services", lambda names: names.each("services", _service), ())
    return Deployment(fields.need("file", files, (), "the path of a Compose file"), services, **_common(fields))


def _image(item: Item) -> Deployment:
    if not item.is_mapping():
        return Deployment(image=_reference(item))
    fields = item.fields(("name", "command", "environment", *_COMMON))
    return Deployment(
        image=fields.need("name", _reference, "", _AN_IMAGE),
        command=fields.get("command", _command, ()),
        environment=fields.get("environment", _environment, ()),
        **_common(fields),
    )


def _replica(item: Item) -> Probe:
    probe = _probe(item)
    pattern = probe.match or _REPLICA_JSON
    if not {"position", "digest"} <= re.compile(pattern).groupindex.keys():
        raise InvalidValueError(f"the pattern {pattern!r}", "one with the groups (?P<position>...) and (?P<digest>...)")
    return replace(probe, match=pattern)


def _probe(item: Item) -> Probe:
    if not item.is_mapping():
        return Probe(http=_http_path(item))
    fields = item.fields(("http", "port", "command", "match"))
    if ("http" in fields) == ("command" in fields) or ("port" in fields and "command" in fields):
        raise InvalidValueError(f"the fields {', '.join(fields.items) or 'none'}", _A_PROBE)
    return Probe(
        fields.get("http", _http_path, None),
        fields.get("port", lambda port: port.integer(1, 65535), None),
        fields.get("command", _probe_command, ()),
        fields.get("match", _pattern, ""),
    )


def _probe_command(item: Item) -> tuple[str, ...]:
    """Read a list of arguments or, as in a health check, a line for the container's shell."""
    if item.is_empty():
        raise InvalidValueError(item.found(), "a command")
    return _command(item) if item.is_list() else ("sh", "-c", item.text("a command"))


def _pattern(item: Item) -> str:
    try:
        return re.compile(item.text("a regular expression")).pattern
    except re.error as problem:
        raise InvalidValueError(f"{item.found()} ({problem})", "a regular expression") from None


def _common(fields: Fields) -> dict[str, Any]:
    port = fields.get("port", lambda item: item.integer(1, 65535), None)
    variables: tuple[tuple[str, str], ...] = fields.get("variables", _variables, ())
    commands: tuple[tuple[str, tuple[str, ...]], ...] = fields.get("commands", _commands, ())
    data: tuple[str, ...] = fields.get("data", _directories, ())
    return {
        "port": port,
        "substitute": fields.get("substitute", _reference, None),
        "variables": variables,
        "data": data,
        "previous": fields.get("previous", _reference, None),
        "commands": commands,
    }


def _commands(item: Item) -> tuple[tuple[str, tuple[str, ...]], ...]:
    entries = item.pairs("a mapping such as {compact: [lockctl, compact]}")
    commands = {key.text("a command's name"): _probe_command(value) for key, value in entries}
    for name, words in commands.items():
        if not re.fullmatch(r"[a-z][a-z0-9-]{0,39}", name):
            raise InvalidValueError(repr(name), "a name of lower-case letters, digits and hyphens")
        if not words:
            raise InvalidValueError(f"nothing for {name}", "a command")
    if (REMOVE_MEMBER in commands) != (ADD_MEMBER in commands):
        raise InvalidValueError(f"only one of {REMOVE_MEMBER} and {ADD_MEMBER}", "both, so that a node can return")
    return tuple(sorted(commands.items()))


def _directories(item: Item) -> tuple[str, ...]:
    return item.each("directories", _directory) if item.is_list() else (_directory(item),)


def _directory(item: Item) -> str:
    expected = "the absolute path of a directory in the container, other than /"
    path = item.text(expected)
    if not path.startswith("/") or not os.path.normpath(path).strip("/") or "\0" in path:
        raise InvalidValueError(item.found(), expected)
    return "/" + os.path.normpath(path).lstrip("/")


def _variables(item: Item) -> tuple[tuple[str, str], ...]:
    if not item.is_mapping():
        raise InvalidValueError(item.found(), "a mapping such as {TAG: latest}")
    pairs = tuple(sorted(_environment(item)))
    for name, value in pairs:
        if not re.fullmatch(r"[A-Za-z_]\w*", name) or "\0" in value:
            raise InvalidValueError(repr(name), "the name and value of an environment variable")
    return pairs


def _reference(item: Item) -> str:
    if not re.fullmatch(r"[\w$]\S*", text := item.text(_AN_IMAGE).strip()):
        raise InvalidValueError(item.found(), _AN_IMAGE)
    return text


def _service(item: Item) -> str:
    match = re.fullmatch(r"[\w.-]+(?::([1-9][0-9]{0,4}))?", item.text(_A_SERVICE))
    if match is None or int(match[1] or 1) > 65535:
        raise InvalidValueError(item.found(), _A_SERVICE)
    return match[0]


def _command(item: Item) -> tuple[str, ...]:
    if item.is_list():
        return item.each("arguments", value_parsers.text("an argument"))
    try:
        return tuple(shlex.split(item.text("a command")))
    except ValueError:
        raise InvalidValueError("an unclosed quote", "a command, or a list of arguments") from None


def _environment(item: Item) -> tuple[tuple[str, str], ...]:
    if item.is_mapping():
        entries = item.pairs("a mapping")
        pairs = tuple((key.text("a name"), value.text("a value for each variable")) for key, value in entries)
    else:
        parts = (entry.partition("=") for entry in item.each("NAME=VALUE", value_parsers.text("NAME=VALUE")))
        pairs = tuple((name, value if equals else f"${name}") for name, equals, value in parts)
    for name, value in pairs:
        if redaction.is_secret(name, value) and "$" not in value:
            raise InvalidValueError(f"a literal {name}", "$VARIABLE, because scenarios are copied into stored runs")
    return pairs


def with_node_services(scenario: Scenario, document: Document) -> Scenario:
    """Return the scenario with its node services, the Compose services that count as nodes, filled in.

    So are the variables that the containers depend on. Problems in the Compose files are recorded in `document`.
    """
    deployment = scenario.deployment
    if deployment is None or document.broken("compose"):
        return scenario
    if not deployment.files:
        deployment = _with_known_server(
            deployment, [{"image": deployment.image, "command": deployment.command}], scenario
        )
        return replace(scenario, deployment=container_replay.with_variables(deployment))
    if absent := [file for file in deployment.files if not os.path.isfile(file)]:
        remedy = "a Compose file, relative to the file that names it; repeat a run from its project's directory"
        document.add_problem("compose", f"no file {absent[0]}", remedy)
        document.finish()
    from cluster.places.docker.compose import project, tiers  # the Docker SDK is slow to import

    for file in project.with_override(deployment.files):
        try:
            yaml_parsing.require_limits(Path(file).read_bytes())  # Compose 1 would expand any number of aliases
        except (yaml_parsing.LimitError, OSError) as problem:
            found = problem.strerror if isinstance(problem, OSError) else problem.found
            document.add_problem("compose", f"{file} ({found})", "a Compose file that can be read and expanded")
            document.finish()
    try:
        resolved = project.load(deployment)
        services = project.node_services(resolved, deployment.services, scenario.system)
        with contextlib.suppress(UnknownNameError):  # validation reports it
            project.client_ports(resolved, services, deployment.port, systems.create(scenario.system))
    except PlaceError as problem:
        document.add_problem("compose", f"that {problem}", "a Compose project as in `fencepost docs compose`")
        document.finish()  # the number of nodes is unknown, so other complaints would mislead
    nodes = [entry.partition(":")[0] for entry in services]
    deployment = replace(deployment, services=services, tiers=tiers.of(resolved["services"], nodes, scenario.system))
    deployment = _with_known_server(deployment, [resolved["services"][node] for node in nodes], scenario)
    return replace(scenario, deployment=container_replay.with_variables(deployment, resolved))


def _with_known_server(deployment: Deployment, nodes: Sequence[dict[str, Any]], scenario: Scenario) -> Deployment:
    """Return the deployment with the server that its nodes run, if nothing else says how to find their leader."""
    if scenario.system != systems.GENERIC or deployment.leader is not None:
        return deployment
    from cluster.places.docker.compose import known_servers  # the Docker SDK is slow to import

    return replace(deployment, known_server=known_servers.recognize(nodes))


def for_scenario(scenario: Scenario) -> Deployment | None:
    """Return the scenario's deployment, if any, with the `--subject` image replacing the images of the same name."""
    if scenario.deployment is None or scenario.subject is None or os.path.isabs(scenario.subject):
        return scenario.deployment
    return replace(scenario.deployment, substitute=scenario.subject)


def with_previous(scenario: Scenario, image: str | None) -> Scenario:
    """Return the scenario with `image` as the release that its containers, if it has any, are upgraded from."""
    if image is None or scenario.deployment is None:
        return scenario
    return replace(scenario, deployment=replace(scenario.deployment, previous=image))


def prepare(scenario: Scenario, say: Callable[[str], object]) -> None:
    """Provide the scenario's servers, and say if their leader cannot be found. Raises PlaceError."""
    provide(scenario, say)
    if (notice := unknown_leader(scenario)) is not None:
        say(notice)


def unknown_leader(scenario: Scenario) -> str | None:
    """Return the consequence and the remedy if the leader of the user's cluster cannot be found; else None."""
    if (
        scenario.deployment is None
        or scenario.nodes < 2
        or fault_plan.has_leader(scenario)
        or fault_plan.roles(scenario)
    ):
        return None
    fields = "`server` or `leader`" if scenario.system == systems.GENERIC else "`leader`"
    cost = "no fault can aim at it, a test repeats each fault for every node, and reports show no elections"
    return f"no leader is known, so {cost}. If the service has one, set {fields} (`fencepost docs compose`)"


def provide(scenario: Scenario, say: Callable[[str], object]) -> None:
    """Provide the scenario's servers: their images, their hosts or a local program. Raises PlaceError."""
    if scenario.deployment is not None:
        places.prepare(scenario.place, say, system=systems.create(scenario.system), deployment=for_scenario(scenario))
    elif scenario.on_hosts:
        places.prepare(scenario.place, say, hosts_file.for_scenario(scenario))
    elif scenario.place == "local":
        places.prepare(scenario.place, say, system=systems.create(scenario.system, None, scenario.server_version))


def problems(scenario: Scenario, system: object) -> Iterator[tuple[str, str, str]]:
    """Yield the field, what was found and the remedy for each problem of a deployment or its credentials."""
    deployment, password = scenario.deployment, None
    try:
        password = credentials.resolve(scenario.servers, scenario.auth, scenario.tls, system)[1].password
    except CredentialError as problem:
        yield problem.field, problem.found, problem.remedy
    if deployment is None:
        remedy = "`servers`, `image` or `compose` as well"
        if not scenario.servers and scenario.system == systems.GENERIC and scenario.library is None:
            yield "system", f"{scenario.system}, which cannot be started", remedy
        if not scenario.servers and scenario.system in systems.names() and (scenario.tls or scenario.auth != Auth()):
            yield "tls" if scenario.tls else "auth", "this field for a server that Fencepost starts unprotected", remedy
        return
    given = "compose" if deployment.image is None else "image"
    if scenario.place != "docker":
        yield "place", f"{scenario.place} with `{given}`", "docker"
    for name, value in (("version.server", scenario.server_version), ("mutant", scenario.mutant)):
        if value is not None:
            yield name, f"both this field and `{given}`", "one of them"
    if deployment.services and len(deployment.services) != scenario.nodes:
        yield "nodes", str(scenario.nodes), f"one for each of the services {', '.join(deployment.services)}"
    remedy = "$VARIABLE, because scenarios are copied into stored runs"
    if password and password in (word.rpartition("=")[2] for word in deployment.command):
        yield "image.command", "the literal password", remedy
    commands = dict(deployment.commands)
    if password and password in re.split(r"[\s=:'\"]", " ".join(word for one in commands.values() for word in one)):
        yield f"{given}.commands", "the literal password", remedy
    for spec in scenario.nemesis if commands else ():
        options = spec.given()
        if spec.fault == kinds.COMMAND and "name" in options and options["name"] not in commands:
            yield "nemesis", f"the command {options['name']!r}", f"one of {', '.join(commands)}"
        if spec.fault == kinds.COMMAND and "node" in options and options["node"] not in scenario.node_names():
            yield "nemesis", f"the node {options['node']!r}", f"one of {', '.join(scenario.node_names())}"
        if spec.fault == kinds.MEMBERSHIP and options["change"] != "remove":
            yield "nemesis", f"`change: {options['change']}` with `{given}`", "`change: remove`"


def to_dict(scenario: Scenario) -> dict[str, Any]:
    """Return the scenario's CLUSTER_FIELDS, except `nodes`, as plain YAML data."""
    timeout = scenario.ready_timeout_ns and format_duration(scenario.ready_timeout_ns)
    tls = scenario.tls and (non_empty(**asdict(scenario.tls)) or True)
    fields = non_empty(auth=non_empty(**asdict(scenario.auth)), tls=tls, ready_timeout=timeout)
    if (one := for_scenario(scenario)) is None:
        return fields
    common = non_empty(port=one.port, substitute=one.substitute, variables=dict(one.variables), data=list(one.data))
    common |= non_empty(previous=one.previous, commands={name: list(words) for name, words in one.commands})
    for name in _PROBES:
        if (probe := getattr(one, name)) is not None:
            fields[name] = non_empty(**asdict(probe) | {"command": list(probe.command)})
    if one.image is None:
        return {"compose": non_empty(file=list(one.files), services=list(one.services), **common), **fields}
    image = non_empty(name=one.image, command=list(one.command), environment=dict(one.environment), **common)
    return {"image": image, **fields}


def non_empty(**fields: Any) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}
