"""The image of a system's nodes: Fencepost's own, unless the system names Debian packages or another image."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Callable
from pathlib import Path

import docker
import requests
from docker.errors import DockerException
from docker.models.images import Image

from cluster.code_identity import Subject, git
from cluster.container_spec import split_reference
from cluster.errors import PlaceError
from cluster.image.content import machine_name
from cluster.places.docker import image_build
from cluster.places.docker.engine import error_text, explained, has_image
from cluster.systems import version_selection
from cluster.systems.base import System, image, packages
from cluster.systems.server import Server

REVISION_LABEL = "org.opencontainers.image.revision"


def _wanted(system: System) -> tuple[str | None, str]:
    """Return the custom image that the scenario or the system names (or None), and the Debian release for packages."""
    version = getattr(system, "wanted", None) or image_build.DEBIAN
    if re.fullmatch(version_selection.NUMBER, version):
        return None, image_build.DEBIAN
    return (version, image_build.DEBIAN) if ":" in version else (image(system), version)


def named_by(system: System) -> str | None:
    """Return the custom image that the scenario or the system names, if any."""
    return _wanted(system)[0]


def ensure(client: docker.DockerClient, system: System, say: Callable[[str], object]) -> str:
    """Build or pull the image if it is missing, and return its name. Raises PlaceError."""
    named, release = _wanted(system)
    if named is not None:
        pull_if_missing(client, named, say)
        return named
    version_selection.take_for_container(system, say)
    if (needed := packages(system)) and not _all_from_conda(system):
        return image_build.from_packages_only(client, say, needed, release)
    return image_build.ensure(client, say)


def _all_from_conda(system: System) -> bool:
    if not isinstance(system, Server) or system.environment is None:
        return False
    return all(map(system.environment.program, system.helpers))


def pull_if_missing(
    client: docker.DockerClient, reference: str, say: Callable[[str], object], platform: str | None = None
) -> None:
    """Pull an image unless it is there, and for the `platform`, such as linux/amd64. Raises PlaceError."""
    if has_image(client, reference) and (platform is None or is_for(client, reference, platform)):
        return
    wanted = reference if platform is None else f"{reference} for {platform}"
    say(f"pulling {wanted}")
    try:
        client.images.pull(reference, platform=platform)
    except (DockerException, requests.RequestException) as problem:
        raise PlaceError(
            f"the image {wanted} is not available locally and can't be pulled: {error_text(problem)}"
        ) from problem


def is_for(client: docker.DockerClient, reference: str, platform: str) -> bool:
    system, *architecture = platform.split("/")
    with explained(f"the image {reference} could not be inspected"):
        found = client.images.get(reference).attrs
    is_same_processor = not architecture or machine_name(found["Architecture"]) == machine_name(architecture[0])
    return is_same_processor and found["Os"] == system.lower()


def subject(reference: str, found: Image, context: Path | None = None) -> Subject:
    """Identify an image by its ID and its content, and by its commit if it has the standard label.

    `context` is the directory from which it has just been built, if any.
    """
    commit = found.labels.get(REVISION_LABEL)
    image_id, published = str(found.id).removeprefix("sha256:"), tuple(found.attrs.get("RepoDigests") or ())
    name, tag = split_reference(reference)
    layers = _digest(found, (found.attrs.get("RootFS") or {}).get("Layers"))
    source = _digest(found, _source(found, commit, context))
    return Subject(
        "image", name, tag, image_id, commit, repo_digests=published, layers_sha256=layers, source_sha256=source
    )


def _source(found: Image, commit: str | None, context: Path | None) -> list[object] | None:
    """Return what an image was built from, without the times of its files; None if no commit is known."""
    if context is None and commit is None:
        return None
    folder = context or Path.cwd()
    if context is not None and not git(folder, "ls-files"):
        return None
    # The label may be a base image's, and says nothing of uncommitted changes.
    checkout = git(folder, "rev-parse", "HEAD"), git(folder, "diff", "HEAD")
    # The steps have the build's arguments, and their sizes show most changes to files that Git does not track.
    steps = [(step.get("CreatedBy"), step.get("Size")) for step in found.history()] if found.client else []
    return [commit, checkout, steps]


def _digest(found: Image, files: object) -> str | None:
    """Return a digest of an image's settings and of what identifies its `files`; None if nothing does."""
    if not files:
        return None
    # Some engines list empty settings, and others omit them. These three only describe the build.
    settings = {
        name: value
        for name, value in (found.attrs.get("Config") or {}).items()
        if value and name not in ("Labels", "Image", "Hostname")
    }
    return hashlib.sha256(json.dumps([files, settings], sort_keys=True).encode()).hexdigest()


def subjects(client: docker.DockerClient, system: System) -> list[Subject]:
    """Return the identity of the custom image that the scenario or the system names; empty if neither names one."""
    named, _ = _wanted(system)
    with explained(f"the image {named} could not be inspected"):
        return [] if named is None else [subject(named, client.images.get(named))]


def version(client: docker.DockerClient, system: System) -> str | None:
    """Return the server version in the image; None for Fencepost's own, which matches this installation."""
    named, release = _wanted(system)
    if named is not None:
        return f"{system.name} of the image {named}"
    if (
        isinstance(system, Server)
        and (environment := version_selection.take_for_container(system, _nothing)) is not None
    ):
        return f"{system.conda_packages[0]} {environment.versions[system.conda_packages[0]]}"
    if not (needed := packages(system)):
        return None
    with explained("the image could not be inspected"):
        labels = client.images.get(image_build.from_packages_only(client, _nothing, needed, release)).labels
    installed = json.loads(labels.get(image_build.VERSIONS_LABEL, "{}"))
    return " ".join(f"{package} {installed.get(package, '(unknown)')}" for package in needed)


def _nothing(line: str) -> None:
    pass
