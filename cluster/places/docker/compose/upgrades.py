"""Starts a project on its previous release, and prepares the containers that replace its nodes.

Each node's successor is created at the start, as a service of its own that is not started. It has the node's network
namespace and volumes, so an upgrade only stops one container and starts the other. As with `docker compose up`, what
a node has written outside its volumes is lost.
"""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy

import docker

from cluster.container_spec import split_reference
from cluster.errors import PlaceError
from cluster.places.docker import engine
from cluster.places.docker.compose import images
from cluster.places.docker.compose.compose_cli import Document

_OF_CONTAINERS = engine.NODE_LABEL, engine.ROLE_LABEL


def successor(service: str) -> str:
    return f"{service}-upgraded"


class Upgrades:
    """The upgrade from the image `previous` to that of the `nodes`, which are services of the `project`.

    If the nodes have several images, it is to the one from the same repository. Raises PlaceError.
    """

    def __init__(self, client: docker.DockerClient, project: Document, nodes: Sequence[str], previous: str) -> None:
        services = [project["services"][name] for name in nodes]
        found = [(one.get("image", ""), client.images.get(images.reference(one))) for one in services]
        named = [one for one in found if split_reference(one[0])[0] == split_reference(previous)[0]] or found
        if len({image.id for _, image in named}) > 1:
            raise PlaceError(f"the nodes run several images, so it is unclear which one replaces {previous}")
        old, (name, new) = client.images.get(previous), named[0]
        if old.id == new.id:
            raise PlaceError(f"{previous} is the image that the nodes run already, so there is nothing to upgrade")
        self._nodes, self._old, self._new = nodes, str(old.id), str(new.id)
        self._declared = [path for image in (old, new) for path in image.attrs["Config"].get("Volumes") or ()]
        #: The two releases, for the history.
        self.releases = f"{previous} ({old.short_id})", f"{name or 'the built image'} ({new.short_id})"

    def start_on_previous(self, derived: Document) -> dict[str, Document]:
        """Give the previous release to every service of `derived` that has the new one. Return the successors.

        A job that prepares the data must not do so for the new release. Services other than nodes are never upgraded.
        """
        successors = {}
        for name, service in derived["services"].items():
            if service["image"] != self._new:
                continue
            if name in self._nodes:
                name_volumes(derived, name, self._declared)
                successors[successor(name)] = deepcopy(service) | {"depends_on": {}}
            service["image"] = self._old
        return successors


def name_volumes(derived: Document, name: str, declared: Sequence[str]) -> None:
    """Name a service's anonymous volumes and those `declared` by its images, so that two containers can share them."""
    service = derived["services"][name]
    mounts, in_memory = service["volumes"], service.get("tmpfs", ())
    taken = {one.split(":")[-2] if isinstance(one, str) else one["target"] for one in mounts}
    taken |= {one.partition(":")[0] for one in ([in_memory] if isinstance(in_memory, str) else in_memory)}
    taken = {path.rstrip("/") for path in taken}
    paths = dict.fromkeys(path.rstrip("/").replace("$", "$$") for path in declared)
    mounts += [{"type": "volume", "target": path} for path in paths if path not in taken]
    labels = {key: value for key, value in service["labels"].items() if key not in _OF_CONTAINERS}
    for number, mount in enumerate(mounts):
        if isinstance(mount, dict) and mount["type"] == "volume" and not mount.get("source"):
            mount["source"] = f"fencepost-kept-{name}-{number}"
            derived["volumes"][mount["source"]] = {"labels": labels}
