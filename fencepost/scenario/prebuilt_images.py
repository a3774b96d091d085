"""Finds the images that a scenario's containers name without a `build`, and that Fencepost therefore cannot rebuild.

Nothing states whether such an image is made from the user's repository or is someone else's server. It is taken to be
the project's own if the repository has a Dockerfile and the image did not come from a registry, or if the nodes run a
server that Fencepost does not know, with no file of the repository. If the engine does not say where the nodes' image
came from, it counts as the project's own unless it is simply named after the system, as in `redis:7`.
"""

from __future__ import annotations

import contextlib
import os
import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

from cluster import registry, systems
from cluster.code_identity import source_files
from cluster.errors import PlaceError
from fencepost.scenario import container_fields
from fencepost.scenario.model import Scenario

#: What may be the name of an image.
REFERENCE = r"[a-z0-9][\w.:/@-]*"
_DOCKERFILE = re.compile(r"(?i)(.*\.)?(docker|container)file(\..*)?")


@dataclass(frozen=True, slots=True)
class Prebuilt:
    """An image. `tagged_s` is the Unix time at which its name was last set on this machine, or 0 if that is unknown.

    `dockerfile` is given only if no other can be the one that builds it.
    """

    name: str
    own: bool
    tagged_s: float
    dockerfile: Path | None
    #: Whether it was made on this machine, so that another cannot pull it.
    is_local: bool = False

    def build_command(self, cwd: Path) -> str | None:
        """Return the usual command that builds the image, to be run in `cwd`; None if it cannot be guessed."""
        if self.dockerfile is None:
            return None
        return shlex.join(["docker", "build", "-t", self.name, os.path.relpath(self.dockerfile.parent, cwd)])


def of(scenario: Scenario, repository: Path) -> list[Prebuilt]:
    """Return the scenario's images that Compose does not build. Raises PlaceError."""
    deployment = container_fields.for_scenario(scenario)
    if deployment is None:
        return []
    from cluster.places.docker.compose import images, project  # the Docker SDK is slow to import

    services: Mapping[str, Mapping[str, Any]] = project.load(deployment)["services"]
    nodes = {entry.partition(":")[0] for entry in deployment.services} or set(services)
    unknown_server = scenario.system == systems.GENERIC or registry.is_own(scenario.system)
    no_other_source = not any("build" in one or _mounts(one, repository) for one in services.values())
    dockerfiles = _dockerfiles(repository)
    unbuilt = {name: str(one["image"]) for name, one in services.items() if "build" not in one}
    found, doubtful, local = [], set(), set()
    for image in dict.fromkeys(one for one in unbuilt.values() if one != images.PYTHON):
        details = inspect(image)
        made_here = bool(dockerfiles) and bool(details) and _was_built_here(details)
        runs_nodes = any(unbuilt.get(node) == image for node in nodes)
        own = made_here or (runs_nodes and unknown_server and no_other_source)
        may_be_made = runs_nodes and not scenario.system.startswith(re.split("[:@]", image)[0])
        if not own and made_here is None and may_be_made:
            doubtful.add(image)
        was_built = bool(details) and _was_built_here(details)
        if was_built or (was_built is None and may_be_made):
            local.add(image)
        found.append((image, own, _tagged_s(details)))
    alone = sum(own for _, own, _ in found) == 1 and [file.name for file in dockerfiles] == ["Dockerfile"]
    return [
        Prebuilt(image, own or image in doubtful, time_s, dockerfiles[0] if own and alone else None, image in local)
        for image, own, time_s in found
    ]


def needs_starter_base(repository: Path) -> bool:
    """Return whether a Dockerfile of the repository names the Python image that Fencepost provides."""
    from cluster.places.docker.compose import images

    return any(images.PYTHON.encode() in file.read_bytes() for file in _dockerfiles(repository))


def _dockerfiles(repository: Path) -> list[Path]:
    return [file for file in source_files(repository) if _DOCKERFILE.fullmatch(file.name)]


def _was_built_here(details: Mapping[str, Any]) -> bool | None:
    """Return whether an image came from no registry; None if the engine does not say."""
    digests, identity = details.get("RepoDigests"), details.get("Identity") or {}
    if not digests or identity.get("Build"):
        return True
    # The containerd image store gives every tag a digest, which is the image's ID.
    return None if not identity.get("Pull") and digests[0].endswith(f"@{details.get('Id')}") else False


def inspect(image: str) -> Mapping[str, Any]:
    """Return what the Docker engine knows of an image; {} if there is no engine, or it lacks the image."""
    from cluster.places.docker import engine

    with contextlib.suppress(PlaceError), contextlib.closing(engine.connect()) as client, engine.explained(image):
        details: Mapping[str, Any] = client.images.get(image).attrs
        return details
    return {}


def _mounts(service: Mapping[str, Any], repository: Path) -> bool:
    sources = (mount["source"] for mount in service["volumes"] if mount["type"] == "bind")
    return any(Path(source).resolve().is_relative_to(repository) for source in sources)


def _tagged_s(details: Mapping[str, Any]) -> float:
    """Return when the image was last tagged. Its creation time would not do: a build from the cache keeps that."""
    try:
        return max(0.0, datetime.fromisoformat(details["Metadata"]["LastTagTime"]).timestamp())
    except (KeyError, TypeError, ValueError, OverflowError):
        return 0.0
