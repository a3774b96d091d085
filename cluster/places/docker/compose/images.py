"""Builds or pulls a project's images without changing any tag that the user has."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable

import docker

from cluster.places.docker import node_image
from cluster.places.docker.compose import compose_cli
from cluster.places.docker.compose.compose_cli import Document

REPOSITORY = "fencepost/compose"


def reference(service: Document) -> str:
    """Return the image that the service runs from."""
    if "build" not in service:
        return str(service["image"])
    return f"{REPOSITORY}:{hashlib.sha256(json.dumps(service['build'], sort_keys=True).encode()).hexdigest()[:12]}"


def ensure(client: docker.DockerClient, project: Document, say: Callable[[str], object]) -> None:
    """Pull missing images. Always build, so that changed source is never served from an old image."""
    for image, name in {reference(service): name for name, service in project["services"].items()}.items():
        service = project["services"][name]
        if "build" not in service:
            node_image.pull_if_missing(client, image, say)
            continue
        say(f"building the image of {name}")
        build = {key: value for key, value in service["build"].items() if key not in ("tags", "cache_to")}
        document = {"services": {"image": {"image": image, "build": build}}, "secrets": project.get("secrets", {})}
        compose_cli.run(["-p", "fencepost", "-f", "-", "build"], document)
