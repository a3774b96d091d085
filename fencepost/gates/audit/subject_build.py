"""`audit --build`: makes the subject from the checkout, or pulls it, as a CI job must on a fresh runner.

An image is made again even if the engine has one of that name, because a runner may have kept that of the last tag.
"""

from __future__ import annotations

import contextlib
import fnmatch
import os
import re
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from cluster.code_identity import git
from cluster.container_spec import LOCKD_REPOSITORY, split_reference
from cluster.errors import PlaceError
from cluster.venvs import InstallError, installer, wheels
from fencepost.basics import option_defaults
from fencepost.basics.exits import UserError
from fencepost.scenario import Scenario, prebuilt_images

Say = Callable[[str], object]
Project = dict[str, Any]

_DISTRIBUTIONS = {".whl": "--wheel", ".tar.gz": "--sdist"}


def provide(artefact: str, scenarios: Iterable[Scenario], say: Say, *, build: bool) -> str:
    """Make the artefact, and return its name. Raises UserError.

    Without `build`, only a missing image is built that Compose would build under this very name, as `up` does.
    """
    try:
        for suffix, option in _DISTRIBUTIONS.items():
            if artefact.endswith(suffix):
                return _build_distribution(Path(artefact).expanduser(), option, say) if build else artefact
        may_be_image = re.fullmatch(prebuilt_images.REFERENCE, artefact) and not os.path.exists(artefact)
        if may_be_image and (build or not prebuilt_images.inspect(artefact)):
            _provide_image(artefact, scenarios, say, build=build)
    except (InstallError, OSError, PlaceError) as problem:
        raise UserError(f"--subject: {problem}") from None
    return artefact


def _build_distribution(pattern: Path, option: str, say: Say) -> str:
    """Build the project around the pattern's directory, and return the file. Its name has the version, hence `*`."""
    homes = (home for home in pattern.absolute().parents if wheels.is_project(home))
    source = next(homes, Path.cwd())
    say(f"building {pattern}")
    with tempfile.TemporaryDirectory() as scratch:
        arguments: list[str | Path] = ["build", option, "--python", sys.executable, "--out-dir", scratch, source]
        installer.uv(arguments, f"{pattern} could not be built")
        (built,) = Path(scratch).glob("[!.]*")
        if not fnmatch.fnmatchcase(built.name, pattern.name):
            raise UserError(f"--subject: the project builds {built.name}, not {pattern.name}; write * for the version")
        pattern.parent.mkdir(parents=True, exist_ok=True)
        return str(shutil.copy(built, pattern.parent))


def _provide_image(image: str, scenarios: Iterable[Scenario], say: Say, *, build: bool) -> None:
    # Each look at a project runs Compose, and most scenarios share one.
    deployed = {one.deployment: replace(one, subject=None) for one in scenarios if one.deployment is not None}
    if "@" in image:  # no build gives a chosen digest
        deployed = {}
    for project, service in _compose_builds(image, deployed.values()):
        if build or split_reference(project["services"][service]["image"]) == split_reference(image):
            _build_image(image, project, service, say)
            return
    if not build or split_reference(image)[0] == LOCKD_REPOSITORY:
        return
    if option_defaults.of("repro", "build"):  # the job has run that command, which a guess must not overrule
        if not prebuilt_images.inspect(image):
            _pull(image, say)
    elif dockerfile := next(_dockerfiles(image, deployed.values()), None):
        context = str(dockerfile.parent).replace("$", "$$")
        _build_image(image, {"services": {"subject": {"build": {"context": context}}}}, "subject", say)
    else:
        _pull(image, say)


def _compose_builds(image: str, scenarios: Iterable[Scenario]) -> Iterator[tuple[Project, str]]:
    """Yield each project and service that builds a version of the image."""
    from cluster.places.docker.compose import project  # the Docker SDK is slow to import

    for deployment in filter(None, (scenario.deployment for scenario in scenarios)):
        loaded = project.load(deployment)
        for name, service in loaded["services"].items():
            if "build" in service and _same_repository(service.get("image", ""), image):
                yield loaded, name


def _dockerfiles(image: str, scenarios: Iterable[Scenario]) -> Iterator[Path]:
    for scenario in scenarios:
        for used in prebuilt_images.of(scenario, Path.cwd()):
            if used.dockerfile is not None and _same_repository(used.name, image):
                yield used.dockerfile


def _same_repository(one: str, other: str) -> bool:
    return split_reference(one)[0] == split_reference(other)[0]


def _build_image(image: str, project: Project, service: str, say: Say) -> None:
    from cluster.places.docker import engine, node_image
    from cluster.places.docker.compose import images

    if commit := git(Path.cwd(), "rev-parse", "HEAD"):
        for settings in (one["build"] for one in project["services"].values() if "build" in one):
            settings.setdefault("labels", {}).setdefault(node_image.REVISION_LABEL, commit)
    with contextlib.closing(engine.connect()) as client, engine.explained(f"{image} could not be built"):
        images.ensure(client, project, say)
        client.images.get(images.reference(project["services"][service])).tag(*split_reference(image))


def _pull(image: str, say: Say) -> None:
    from cluster.places.docker import engine

    say(f"pulling {image}")
    failure = f"{image} is no file, no Compose service has it as the `image` of a `build`, and it could not be pulled"
    with contextlib.closing(engine.connect()) as client, engine.explained(failure):
        client.images.pull(image)
