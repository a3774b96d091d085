"""Loads the copy of a Compose project that a run stored. It has no sources, so built images must already exist."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from pathlib import Path

import yaml

from cluster.errors import PlaceError
from cluster.places.docker import engine
from cluster.places.docker.compose import compose_cli, images
from cluster.places.docker.compose.compose_cli import Document


def resolve(file: Path, environment: Mapping[str, str]) -> Document:
    """Return the project, in which each service with a `build` names the image that stands for it."""
    stored = yaml.safe_load(file.read_bytes())
    builds = {}
    for name, service in stored["services"].items():
        service.pop("profiles", None)  # only the active services were stored
        for mount in service.get("volumes", ()):
            if mount["type"] == "bind":
                mount["source"] = str(Path(str(file.parent).replace("$", "$$"), mount["source"]))
        if "build" in service:  # Compose 1 refuses a missing context
            builds[name] = {"build": service.pop("build"), images.PREBUILT: _image(service)}
            service.setdefault("image", name)
    project = compose_cli.resolve([], stored, environment)
    for name, build in builds.items():
        project["services"][name] |= build
    return project


def has_images(file: Path) -> bool:
    """Return whether this machine has the very images that a stored project ran on."""
    recorded = {str(service.get("x-image-id")) for service in yaml.safe_load(file.read_bytes())["services"].values()}
    with contextlib.suppress(PlaceError), contextlib.closing(engine.connect()) as client, engine.explained(file.name):
        return all(engine.has_image(client, image) for image in recorded)
    return False


def _image(service: Document) -> str:
    """Return the recorded image's ID, unless this machine has only another image under the service's tag."""
    recorded = str(service.get("x-image-id"))
    tag = service.get("image")
    with contextlib.suppress(PlaceError), contextlib.closing(engine.connect()) as client, engine.explained(recorded):
        if tag and not engine.has_image(client, recorded) and engine.has_image(client, tag):
            return str(tag)
    return recorded
