"""Builds or pulls a project's images without changing any tag that the user has.

Each build gets a private tag. `docker compose up --build` would move the user's tag instead, so everything in the
project that names that tag is redirected to the private one: other services, `FROM` and `COPY --from` in Dockerfiles,
build arguments, and additional build contexts. Otherwise they would use whatever an earlier build left there.
"""

from __future__ import annotations

import contextlib
import graphlib
import hashlib
import json
import os
import re
import shutil
import tempfile
from collections.abc import Callable, Collection, Mapping
from pathlib import Path

import docker

from cluster.container_spec import split_reference
from cluster.errors import DeploymentError, PlaceError
from cluster.places.docker import engine, image_build, node_image
from cluster.places.docker.compose import compose_cli
from cluster.places.docker.compose.compose_cli import Document

REPOSITORY = "fencepost/compose"
#: Python 3 for starter projects, which must also run where no registry is reachable.
PYTHON = "localhost/fencepost-python"
#: An attestation gives each build a new ID, and the engine drops the last one, which a parallel run may be starting.
_NO_ATTESTATIONS = {"BUILDX_NO_DEFAULT_ATTESTATIONS": "1"}
#: The image that stands for a service's `build`, in a project that has no sources.
PREBUILT = "x-prebuilt-image"
#: What precedes an image's name in a Dockerfile, and the name. An argument's default may be used in a later `FROM`.
_IMAGE_USE = re.compile(r"""(?im)(^\s*FROM\s+(?:--\S+\s+)*|[-,]from=|^\s*ARG\s+\w+=["']?)([^\s,"']+)""")


def reference(service: Document) -> str:
    """Return the image that the service runs from."""
    if "build" not in service:
        return str(service["image"])
    if PREBUILT in service:
        return str(service[PREBUILT])
    build = json.dumps(_without_outputs(service["build"]) | _platform(service), sort_keys=True)
    return f"{REPOSITORY}:{hashlib.sha256(build.encode()).hexdigest()[:12]}"


def exposed_ports(service: Document, *, built: bool = False) -> Collection[str] | None:
    """Return the ports that the service's image exposes; None if it is still to be pulled, or `built`."""
    if "build" in service and not built:  # the image of an earlier build may be out of date
        return None
    try:
        with contextlib.closing(engine.connect()) as client, engine.explained("an image could not be inspected"):
            return list(client.images.get(reference(service)).attrs["Config"].get("ExposedPorts") or ())
    except PlaceError:
        return None


def share_builds(project: Document, default_name: str) -> None:
    """Copy a service's `build` to the services that only name the image that it produces."""
    for name, service in project["services"].items():
        if "build" in service and "image" not in service:  # Compose 1 joins the names with an underscore
            joined = f"{project['name']}-{name}" if "name" in project else f"{default_name}_{name}"
            service["build"]["tags"] = [*service["build"].get("tags", ()), joined.lower()]
    builders = _builders(project)
    for service in project["services"].values():
        if "build" not in service and (builder := builders.get(_full_name(service.get("image", "")))):
            service |= {"build": builder["build"]} | _platform(builder) | _platform(service)
        for hook in service.get("pre_start", ()):
            if builder := builders.get(_full_name(hook.get("image", ""))):
                hook["image"] = reference(builder)


def ensure(client: docker.DockerClient, project: Document, say: Callable[[str], object]) -> None:
    """Pull missing images. Always build, so that changed source is never served from an old image."""
    names = {reference(service): name for name, service in reversed(project["services"].items())}
    platforms = {
        reference(service): _platform(service) for service in project["services"].values() if _platform(service)
    }
    private = {_full_name(PYTHON): PYTHON}  # as a base, it must be provided before the build
    private |= {tag: reference(builder) for tag, builder in _builders(project).items()}
    private |= {f"service:{name}": reference(service) for name, service in project["services"].items()}
    builds, order = {}, graphlib.TopologicalSorter[str]()
    with tempfile.TemporaryDirectory() as scratch:
        for image, name in names.items():
            order.add(image)
            if project["services"][name].get(PREBUILT) == image:
                _require(client, image, project["services"][name]["image"])
            elif (build := project["services"][name].get("build")) is not None:
                others = {tag: built for tag, built in private.items() if built != image}
                builds[image], bases = _redirected(build, others, Path(scratch, f"{name}.Dockerfile"))
                order.add(image, *bases)
        try:
            images = list(order.static_order())
        except graphlib.CycleError as cycle:
            raise PlaceError(f"the builds of {', '.join(map(names.__getitem__, cycle.args[1]))} form a cycle") from None
        for image in images:
            if image == PYTHON:
                image_build.tag_base(client, image, say)
            platform = platforms.get(image, {})
            if image not in builds:
                is_local = image == PYTHON or PREBUILT in project["services"][names[image]]
                node_image.pull_if_missing(client, image, say, None if is_local else platform.get("platform"))
                continue
            say(f"building the image of {names[image]}")
            service = {"image": image, "build": builds[image], **platform}
            document = {"services": {"image": service}, "secrets": project.get("secrets", {})}
            compose_cli.run(["-p", "fencepost", "-f", "-", "build"], document, os.environ | _NO_ATTESTATIONS)
            if platform and not node_image.is_for(client, image, platform["platform"]):
                raise PlaceError(
                    f"the image of {names[image]} was not built for {platform['platform']}: Compose 5 ignores"
                    " `platform` without Docker's plugin buildx. Install that, or remove `platform`"
                )


def _require(client: docker.DockerClient, image: str, tag: str) -> None:
    """Raise DeploymentError if a built image is missing. A registry's image of that name may be someone else's."""
    if not engine.has_image(client, image):
        raise DeploymentError(
            f"the report has no sources for the image {tag}. Replay it in the project's checkout, build that image, or"
            f" `docker load` what its author gets from `docker save {image.removeprefix('sha256:')[:12]}`"
        )


def _builders(project: Document) -> dict[str, Document]:
    """Map each tag that the user's own build would set to the service that builds it."""
    return {
        _full_name(tag): service
        for service in project["services"].values()
        if "build" in service
        for tag in filter(None, (service.get("image"), *service["build"].get("tags", ())))
    }


def common_platform(project: Document) -> str | None:
    """Return the `platform` of the project's services, if they name only one."""
    named = {platform for service in project["services"].values() for platform in _platform(service).values()}
    return named.pop() if len(named) == 1 else None


def _platform(service: Document) -> dict[str, str]:
    """Return the service's `platform` as a setting; nothing if it has none."""
    return {"platform": service["platform"]} if service.get("platform") else {}


def _without_outputs(build: Document) -> Document:
    return {key: value for key, value in build.items() if key not in ("tags", "cache_to", "provenance", "sbom")}


def _full_name(image: str) -> str:
    repository, tag = split_reference(image)
    return f"{repository.removeprefix('docker.io/').removeprefix('library/')}:{tag or 'latest'}"


def _redirected(build: Document, private: Mapping[str, str], draft: Path) -> tuple[Document, set[str]]:
    """Return the build with `private` tags in place of the user's, and those tags. A changed Dockerfile is `draft`."""
    used = set()

    def redirect(name: str) -> str:
        if (image := private.get(_full_name(name))) is not None:
            used.add(image)
        return image or name

    def rewrite(dockerfile: str) -> str:
        stages = {name.lower() for name in re.findall(r"(?im)^\s*FROM\s.*\sAS\s+(\S+)", dockerfile)}
        stages |= set(build.get("additional_contexts", ()))
        return _IMAGE_USE.sub(lambda use: use[0] if use[2].lower() in stages else use[1] + redirect(use[2]), dockerfile)

    result = _without_outputs(build)
    if "args" in build:
        # Only a name with a tag or a namespace: a plain word may equal an image's name by chance.
        result["args"] = {
            name: redirect(value) if re.search("[:/]", str(value)) else value for name, value in build["args"].items()
        }
    for name, source in build.get("additional_contexts", {}).items():
        if (image := redirect(named := source.removeprefix("docker-image://"))) != named:
            result["additional_contexts"] = result["additional_contexts"] | {name: f"docker-image://{image}"}
    file = Path(build["context"].replace("$$", "$"), build.get("dockerfile", "Dockerfile"))
    if "dockerfile_inline" in build:
        result["dockerfile_inline"] = rewrite(build["dockerfile_inline"])
    elif file.is_file() and (text := rewrite(old := file.read_text("utf-8-sig", "surrogateescape"))) != old:
        draft.write_text(text, "utf-8", "surrogateescape")
        if (ignored := Path(f"{file}.dockerignore")).is_file():
            shutil.copy(ignored, f"{draft}.dockerignore")
        result["dockerfile"] = str(draft)
    return result, used
