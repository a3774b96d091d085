"""Reads, validates and writes a scenario's `image` and `compose` fields, which run the user's own containers."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

from cluster import redaction, systems
from cluster.container_spec import Deployment
from cluster.errors import PlaceError
from cluster.quantities import format_duration
from fencepost.scenario import credentials
from fencepost.scenario.credentials import Auth, CredentialError
from fencepost.scenario.model import Scenario
from fencepost.scenario.syntax import value_parsers
from fencepost.scenario.syntax.yaml_document import Document, Fields, InvalidValueError, Item

_AN_IMAGE = "an image, such as redis:7.2"
_A_SERVICE = "a service's name, or NAME:PORT"


def read(fields: Fields, folder: Path) -> Deployment | None:
    if "image" in fields and "compose" in fields:
        fields.document.add_problem("image", "both image and compose", "one of them")
    if "compose" in fields:
        return fields.get("compose", lambda item: _compose(item, folder), Deployment())
    return fields.get("image", _image, Deployment(image="")) if "image" in fields else None


def _compose(item: Item, folder: Path) -> Deployment:
    def files(paths: Item) -> tuple[str, ...]:
        if paths.is_empty():
            raise InvalidValueError(paths.found(), "the path of a Compose file")
        return (
            paths.each("paths", value_parsers.path(folder)) if paths.is_list() else (value_parsers.path(folder)(paths),)
        )

    if not item.is_mapping():
        return Deployment(files(item))
    fields = item.fields(("file", "services", "port", "substitute"))
    services: tuple[str, ...] = fields.get("services", lambda names: names.each("services", _service), ())
    return Deployment(fields.need("file", files, (), "the path of a Compose file"), services, **_common(fields))


def _image(item: Item) -> Deployment:
    if not item.is_mapping():
        return Deployment(image=_reference(item))
    fields = item.fields(("name", "command", "environment", "port", "substitute"))
    return Deployment(
        image=fields.need("name", _reference, "", _AN_IMAGE),
        command=fields.get("command", _command, ()),
        environment=fields.get("environment", _environment, ()),
        **_common(fields),
    )


def _common(fields: Fields) -> dict[str, Any]:
    port = fields.get("port", lambda item: item.integer(1, 65535), None)
    return {"port": port, "substitute": fields.get("substitute", _reference, None)}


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
        entries = ((Item(item.document, "", key), Item(item.document, "", value)) for key, value in item.node.value)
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

    Problems in the Compose files are recorded in `document`.
    """
    deployment = scenario.deployment
    if deployment is None or not deployment.files or document.broken("compose"):
        return scenario
    if absent := [file for file in deployment.files if not os.path.isfile(file)]:
        document.add_problem("compose", f"no file {absent[0]}", "the path of a Compose file, relative to the scenario")
        document.finish()
    from cluster.places.docker.compose import project  # the Docker SDK is slow to import

    try:
        services = project.node_services(project.load(deployment), deployment.services, scenario.system)
    except PlaceError as problem:
        document.add_problem("compose", f"that {problem}", "a Compose project as in `fencepost docs clusters`")
        document.finish()  # the number of nodes is unknown, so other complaints would mislead
    return replace(scenario, deployment=replace(deployment, services=services))


def for_scenario(scenario: Scenario) -> Deployment | None:
    """Return the scenario's deployment, if any, with the `--subject` image replacing the images of the same name."""
    if scenario.deployment is None or scenario.subject is None or os.path.isabs(scenario.subject):
        return scenario.deployment
    return replace(scenario.deployment, substitute=scenario.subject)


def problems(scenario: Scenario, system: object) -> Iterator[tuple[str, str, str]]:
    """Yield the field, what was found and the remedy for each problem of a deployment or its credentials."""
    deployment, password = scenario.deployment, None
    try:
        password = credentials.resolve(scenario.servers, scenario.auth, scenario.tls, system)[1].password
    except CredentialError as problem:
        yield problem.field, problem.found, problem.remedy
    if deployment is None:
        remedy = "`servers`, `image` or `compose` as well"
        if not scenario.servers and scenario.system == systems.GENERIC:
            yield "system", f"{scenario.system}, which cannot be started", remedy
        if not scenario.servers and scenario.system in systems.names() and (scenario.tls or scenario.auth != Auth()):
            yield "tls" if scenario.tls else "auth", "this field for a server that Fencepost starts unprotected", remedy
        return
    field = "compose" if deployment.image is None else "image"
    if scenario.place != "docker":
        yield "place", f"{scenario.place} with `{field}`", "docker"
    for name, value in (("version.server", scenario.server_version), ("mutant", scenario.mutant)):
        if value is not None:
            yield name, f"both this field and `{field}`", "one of them"
    if deployment.services and len(deployment.services) != scenario.nodes:
        yield "nodes", str(scenario.nodes), f"one for each of the services {', '.join(deployment.services)}"
    if password and password in (word.rpartition("=")[2] for word in deployment.command):
        yield "image.command", "the literal password", "$VARIABLE, because scenarios are copied into stored runs"


def to_dict(scenario: Scenario) -> dict[str, Any]:
    """Return the scenario's `image` or `compose`, `auth`, `tls` and `ready_timeout` fields as plain YAML data."""
    timeout = scenario.ready_timeout_ns and format_duration(scenario.ready_timeout_ns)
    tls = scenario.tls and (_given(**asdict(scenario.tls)) or True)
    fields = _given(auth=_given(**asdict(scenario.auth)), tls=tls, ready_timeout=timeout)
    if (one := for_scenario(scenario)) is None:
        return fields
    common = _given(port=one.port, substitute=one.substitute)
    if one.image is None:
        return {"compose": _given(file=list(one.files), services=list(one.services), **common), **fields}
    image = _given(name=one.image, command=list(one.command), environment=dict(one.environment), **common)
    return {"image": image, **fields}


def _given(**fields: Any) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}
