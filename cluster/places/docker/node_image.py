"""What the nodes of a system run from: ours, unless the system names Debian packages or an image of its own.

An image needs `sh` and nothing else of ours: what faults need is in the container beside it.
"""

from __future__ import annotations

import json
from collections.abc import Callable

import docker
import requests
from docker.errors import DockerException

from cluster.errors import PlaceError
from cluster.places.docker import build
from cluster.places.docker.engine import explained, has_image, words
from cluster.systems.base import System, image, packages
from cluster.systems.server import Server


def _wanted(system: System) -> tuple[str | None, str]:
    """The image that nodes run from, if one is named, and the release of Debian that has their packages."""
    version = (system.wanted if isinstance(system, Server) else None) or build.DEBIAN
    return (version, build.DEBIAN) if ":" in version else (image(system), version)


def ensure(client: docker.DockerClient, system: System, say: Callable[[str], object]) -> str:
    """The image's name; made or pulled when the engine doesn't have it. Raises PlaceError."""
    named, release = _wanted(system)
    if named is not None:
        if not has_image(client, named):
            say(f"pulling {named}")
            try:
                client.images.pull(named)
            except (DockerException, requests.RequestException) as problem:
                raise PlaceError(
                    f"the image {named} of {system.name} is not here and can't be pulled: {words(problem)}"
                ) from problem
        return named
    if needed := packages(system):
        return build.from_packages_only(client, say, needed, release)
    return build.ensure(client, say)


def version(client: docker.DockerClient, system: System) -> str | None:
    """Of what the image has, once it is there; None for ours, whose nodes are those that run here."""
    named, release = _wanted(system)
    if named is not None:
        return f"{system.name} of the image {named}"
    if not (needed := packages(system)):
        return None
    with explained("the image could not be looked at"):
        labels = client.images.get(build.from_packages_only(client, _nothing, needed, release)).labels
    versions = json.loads(labels.get(build.VERSIONS_LABEL, "{}"))
    return " ".join(f"{package} {versions.get(package, '(unknown)')}" for package in needed)


def _nothing(line: str) -> None:
    pass
