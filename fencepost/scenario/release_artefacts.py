"""Implements `--subject`, which replaces a scenario's package, program or image with a release artefact."""

from __future__ import annotations

import contextlib
import os
import re
import sysconfig
from dataclasses import replace
from pathlib import Path

from cluster import systems
from cluster.code_identity import Subject, digest
from cluster.container_spec import LOCKD_REPOSITORY, split_reference
from cluster.errors import PlaceError
from cluster.systems.base import image
from cluster.systems.lockd import Lockd
from cluster.systems.server import Server
from fencepost.basics.exits import UserError
from fencepost.scenario import prebuilt_images
from fencepost.scenario.model import Scenario

METAVAR = "PATH|IMAGE|NAME@sha256:SUM"
_LOCKD_PROGRAM = Path(sysconfig.get_path("scripts"), "lockd")


def identify(text: str) -> tuple[Subject, str]:
    """Resolve the value of `--subject`. Return the artefact's identity, and its absolute path or its name.

    Raises UserError.
    """
    path = Path(os.path.abspath(os.path.expanduser(text)))
    try:
        if text and os.path.isdir(path):
            return Subject.of_path("folder", path), str(path)
        if os.path.realpath(path) == os.path.realpath(_LOCKD_PROGRAM):
            # The file only imports the code, so its own digest is the same in every release.
            return Subject.of_path("program", Lockd.source_folder, "lockd"), str(path)
        if os.path.isfile(path):
            return Subject("file", path.name, sha256=digest(path)), str(path)
    except OSError as problem:
        raise UserError(f"--subject: {text} cannot be read: {problem.strerror or problem}") from None
    if (found := _local_image(text)) is not None:
        return found, text
    if named := re.fullmatch(r"(.+)@sha256:([0-9a-fA-F]{64})", text):
        return Subject("file", named[1], sha256=named[2].lower()), text
    if text == LOCKD_REPOSITORY:
        raise UserError(f"--subject: there is no image {text}; `fencepost image build` builds it")
    raise UserError(f"--subject: found {text!r}; expected an existing file, folder or local image, or NAME@sha256:SUM")


def substituted(scenario: Scenario, reference: str | None) -> Scenario:
    """Return the scenario with the artefact `reference` as its code under test.

    If the artefact is a version of the scenario's server image or program, the nodes run it instead.
    `fencepost.scenario.adapters` handles an artefact that is a client library.
    """
    if reference is None:
        return scenario
    scenario = replace(scenario, subject=reference)
    if split_reference(reference)[0] == _repository(scenario):
        return replace(scenario, server_version=reference if ":" in reference else f"{reference}:latest")
    system = systems.create(scenario.system, scenario.mutant)
    if isinstance(system, Server) and scenario.place == "local" and os.path.isfile(reference):
        names = {Path(program).name for program in (system.program, scenario.server_version) if program}
        if Path(reference).name in names:
            return replace(scenario, server_version=reference)
    return scenario


def usable_instead(scenario: Scenario, subject: Subject) -> str | None:
    """Return what a scenario could test, if its subject replaces nothing; None if it may. Raises PlaceError."""
    repository = _repository(scenario)
    if subject.kind == "image" and scenario.deployment is not None:
        images = {image.name for image in prebuilt_images.of(scenario, Path.cwd())}
        return None if subject.name in images else "an image with the name that its containers use"
    if subject.kind == "image" and split_reference(subject.name)[0] == repository:
        return None
    if scenario.system == "lockd" and scenario.library is None:
        own = f"the program {_LOCKD_PROGRAM}, or the image {LOCKD_REPOSITORY} with `place: docker`"
        return None if subject.sha256 == digest(Lockd.source_folder) else own
    if subject.kind == "image":
        return f"an image of {repository}" if repository else "the lock's wheel, project folder or program"
    return None  # only an installation shows which packages and files a lock needs


def _repository(scenario: Scenario) -> str | None:
    """Return the repository of the image that the system's nodes run, if another image can replace it."""
    if scenario.place != "docker":
        return None
    if scenario.system == "lockd":
        return split_reference(scenario.server_version or LOCKD_REPOSITORY)[0]
    system = systems.create(scenario.system, scenario.mutant)
    return split_reference(scenario.server_version or image(system) or "")[0] if isinstance(system, Server) else None


def _local_image(reference: str) -> Subject | None:
    """Identify an image that the Docker engine has. Nothing is pulled."""
    if not re.fullmatch(prebuilt_images.REFERENCE, reference):
        return None
    from cluster.places.docker import engine, node_image  # the Docker SDK is slow to import

    with contextlib.suppress(PlaceError), contextlib.closing(engine.connect()) as client, engine.explained(reference):
        return replace(node_image.subject(reference, client.images.get(reference)), name=reference, version=None)
    return None
