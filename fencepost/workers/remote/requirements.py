"""Describes what a run needs of its machine and cannot bring along, so that two machines can be compared."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from cluster import code_identity, registry, systems, venvs
from cluster.errors import PlaceError
from cluster.pip_requirements import is_folder
from cluster.systems.server import Server
from fencepost.runs.provenance import containers
from fencepost.scenario import Scenario, adapters, container_fields, credentials, hosts_file
from fencepost.workers.remote import inputs, settings
from fencepost.workers.remote.mirror import Mirror

#: The digests or versions of each thing, by its description. Two machines agree on it if they have one in common. With
#: none, a machine lacks it.
Requirements = dict[str, frozenset[str]]


def of(scenario: Scenario, prefix: str = "") -> Requirements:
    """Return this machine's images, Compose settings, server program and packages for a scenario. Raises PlaceError.

    Missing images are pulled, as for a run. `prefix` is removed from paths.
    """
    return {**dict(_of_docker(scenario, prefix)), **dict(_of_server(scenario)), **dict(_of_packages(scenario))}


def differences(expected: Requirements, found: Requirements) -> list[str]:
    """Describe how a worker differs. What no machine had so far is added to `expected`, for the other workers."""
    problems = []
    for name, theirs in found.items():
        ours = expected[name] = expected.get(name) or theirs
        if ours and ours.isdisjoint(theirs):
            problems.append(f"it differs in {name}" if theirs else f"it lacks {name}")
    return problems


def unmet(scenario: Scenario, mirror: Mirror) -> Iterator[str]:
    """Yield each secret that this worker lacks, and each path outside the mirror at which it has other files."""
    project = mirror.project
    if lacking := [file for file in mirror.missing_secrets() if file in project.required_secrets]:
        names = ", ".join(map(str, lacking[:3])) + ", ..." * (len(lacking) > 3)
        yield f"it needs its own copy of {names}: files that have secrets or that Git ignores are not sent"
    for file, digest in project.required_secrets.items():
        if digest and mirror.path(file).exists() and digest != settings.digest(mirror.path(file)):
            yield f"its own copy of {file} has other settings"
    for name in sorted(project.secret_variables - os.environ.keys()):
        yield f"it needs its own variable {name}: secrets and absolute paths are not sent"
    credentials.resolve(scenario.servers, scenario.auth, scenario.tls, systems.create(scenario.system))
    hosts_file.for_scenario(scenario)
    for path in dict.fromkeys(one.path.resolve() for one in inputs.required(scenario)):
        if path.is_relative_to(mirror.root) or path in project.withheld:
            continue
        sent = {name: file.content for name, file in project.files.items() if name.is_relative_to(path)}
        if not (sent or path in project.folders) or any(_read(name) != content for name, content in sent.items()):
            yield f"it differs in {path}, which the project names by an absolute path; a relative one would be sent"


def _read(file: Path) -> bytes | None:
    with contextlib.suppress(OSError):
        return file.read_bytes()
    return None


def _of_server(scenario: Scenario) -> Iterator[tuple[str, frozenset[str]]]:
    if scenario.place != "local":
        return
    system = systems.create(scenario.system, scenario.mutant, scenario.server_version)
    if not isinstance(system, Server) or system.version_to_provide() is not None or not hasattr(system, "program"):
        return
    found = []
    if (program := system.installed()) is not None:
        # A shipped server is another file for each processor.
        found = [code_identity.digest(Path(program)) if registry.is_own(scenario.system) else system.version()]
    yield f"the program {Path(system.program).name}", frozenset(found)


def _of_packages(scenario: Scenario) -> Iterator[tuple[str, frozenset[str]]]:
    local = inputs.local_packages(scenario).values()
    built = sorted(str(one.subject.code_sha256) if one.is_portable else one.subject.release for one in local)
    yield "the local packages that it could build", frozenset([repr(built)])
    published = [package for package in adapters.packages(scenario) if not is_folder(package)]
    # A package that cannot be installed is the run's own result.
    with contextlib.suppress(venvs.InstallError, PlaceError):
        environment = adapters.environment(scenario, lambda _: None) if published else None
        for package in filter(None, map(environment.subject, published) if environment else ()):
            # A published package has another wheel for each platform. One in editable mode has no version of its own.
            release = package.label if package.kind == "package" else str(package.sha256)
            yield f"the package {package.name}", frozenset([release])


def _of_docker(scenario: Scenario, prefix: str) -> Iterator[tuple[str, frozenset[str]]]:
    if scenario.place != "docker":
        return
    from cluster.places.docker import node_image  # the Docker SDK is slow to import
    from cluster.places.docker.compose import images, masking, project

    if (deployment := container_fields.for_scenario(scenario)) is None:
        named = [node_image.named_by(systems.create(scenario.system, scenario.mutant, scenario.server_version))]
        yield from ((f"the image {name}", _digests(name, pull=True)) for name in named if name)
        return
    loaded = project.load(deployment, scenario.node_names(), reuse=True)
    services: Mapping[str, Any] = loaded["services"]
    for name, service in masking.masked(loaded)["services"].items():
        settings = containers.compared_settings(service)
        for kind in containers.COMPARED:
            own = sorted(pair for pair in settings if f"{pair[0]}.".startswith(f"{kind}."))
            yield f"the `{kind}` of the service {name}", frozenset([repr(own).replace(prefix, "")])
    named = [deployment.previous, *(images.reference(one) for one in services.values() if "build" not in one)]
    # Each machine builds Fencepost's own image from its packages.
    yield from ((f"the image {name}", _digests(name, pull=True)) for name in named if name and name != images.PYTHON)
    for base in {base for one in services.values() if "build" in one for base in _bases(one["build"])} - {
        images.PYTHON
    }:
        if digests := _digests(base, pull=False):  # a builder keeps the bases that it pulls to itself
            yield f"the image {base}", digests


def _bases(build: Mapping[str, Any]) -> list[str]:
    dockerfile = _read(Path(build["context"], build.get("dockerfile", "Dockerfile"))) or b""
    text = build.get("dockerfile_inline") or dockerfile.decode(errors="replace")
    return re.findall(r"(?im)^\s*FROM\s+(?:--\S+\s+)*([\w./:@-]+)", text)


def _digests(reference: str, *, pull: bool) -> frozenset[str]:
    """Return all that identifies an image; nothing if this machine cannot get it, or has no Docker."""
    from cluster.places.docker import engine, node_image  # the Docker SDK is slow to import

    with contextlib.suppress(PlaceError), contextlib.closing(engine.connect()) as client, engine.explained(reference):
        if pull:
            node_image.pull_if_missing(client, reference, lambda _: None)
        image = node_image.subject(reference, client.images.get(reference))
        # An image's ID depends on the kind of image store, and its layers on the processor.
        return frozenset(filter(None, (image.sha256, image.layers_sha256, *image.repo_digests)))
    return frozenset()
