"""Replaces a project's writable bind mounts with copies, so that a run never changes the user's files.

1. A directory becomes a volume if it is mounted writable, or if it is missing and Docker would create it. Services that
   shared the directory share the volume.
2. A path inside such a directory is mounted from that volume, so what one service writes there reaches the others.
3. A read-only directory that contains such a directory gets the volume mounted at that place.
4. Any other writable file is copied into each container that mounts it.
5. For a faulty disk, a node's own directory inside such a directory is a volume too, mounted as in 3.
"""

from __future__ import annotations

import os
import tarfile
import tempfile
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from docker.models.containers import Container

from cluster.errors import PlaceError
from cluster.places.docker.compose.compose_cli import Document
from cluster.places.docker.container_settings import Containers

#: Every container has these devices already. Mounting /dev/null is the usual way to blank a file of an image.
_HARMLESS_DEVICES = frozenset(Path("/dev", name) for name in ("null", "zero", "full", "random", "urandom"))
_APART = "x-own-volume"


class Copy(NamedTuple):
    """A host path whose content goes into a service's containers before they start."""

    service: str
    source: Path
    target: str


class Filled(NamedTuple):
    """A volume that holds a directory's copy already: its name in the engine, and its path on the engine's host."""

    name: str
    path: str


def hazards(service: Document) -> Iterator[str]:
    """Yield a description of each mount that would reach the host and cannot be replaced with a copy."""
    for mount in _binds(service):
        path = _source(mount)
        of_kernel = path.parts[1:2] in (("proc",), ("sys",)) or str(path) in ("/dev", "/dev/shm")
        # A read-only mount does not stop writes to a socket.
        if path.is_socket() or any(os.path.exists(path / one) for one in ("docker.sock", "run/docker.sock")):
            yield f"a socket ({path})"
        elif path.exists() and not (path.is_file() or path.is_dir() or path in _HARMLESS_DEVICES):
            yield f"a device or pipe ({path})"
        elif of_kernel and not mount.get("read_only"):
            yield f"{path} writable"


def set_apart(project: Document, nodes: Collection[str], backends: Collection[str] = ()) -> None:
    """Mark the directories that only one node, or else only one backend, mounts. Each gets a volume of its own."""
    binds = [(name, mount) for name, service in project["services"].items() for mount in _binds(service)]
    writable = [(name, _source(mount), mount) for name, mount in binds if not mount.get("read_only")]
    for name, source, mount in writable:
        owners = nodes if name in nodes else {*nodes, *backends}
        users = {other for other, one in binds if other in owners and _source(one) == source}
        # A job may yet create a file there.
        awaited = any(other not in owners and outer in source.parents for other, outer, _ in writable)
        encloses = any(source in _source(one).parents for _, one in binds)
        if users == {name} and not encloses and (source.is_dir() or not (source.exists() or awaited)):
            mount[_APART] = True


def copied_directories(project: Document) -> dict[Path, str]:
    """Map each host directory that is copied into a volume of its own to the name of that volume."""
    binds = [mount for service in project["services"].values() for mount in _binds(service)]
    missing = {_source(mount) for mount in binds if not _source(mount).exists()}
    # A read-only directory has no mount point for a directory that is missing from it.
    paths = missing | {
        path
        for mount in binds
        if (path := _source(mount)).is_dir()
        and (not mount.get("read_only") or any(path in one.parents for one in missing))
    }
    apart = {_source(mount) for mount in binds if _APART in mount}
    outermost = sorted(path for path in paths if path in apart or paths.isdisjoint(path.parents))
    return {path: f"fencepost-bind-{number}" for number, path in enumerate(outermost)}


def fill_enclosing(containers: Containers, project: Document) -> dict[Path, Filled]:
    """Create and fill the volumes of the copied directories that contain another mount's source. Blocks.

    Engines before version 26 cannot mount a part of a volume, so such a part is bound by its path.
    """
    sources = {_source(mount) for service in project["services"].values() for mount in _binds(service)}
    client, filled = containers.engine.client, {}
    for path, name in (copied := copied_directories(project)).items():
        if any(path in source.parents for source in sources):
            volume = client.volumes.create(containers.name(name), labels=containers.labels())
            filled[path] = Filled(str(volume.name), volume.attrs["Mountpoint"])
            copier = _unstarted(containers, containers.image, volumes=[f"{volume.name}:/copy"])
            if path.exists():
                _put(copier, path, "/copy")
            for inner in (one for one in copied if path in one.parents and not one.exists()):
                with tempfile.TemporaryDirectory() as mount_point:
                    _put(copier, Path(mount_point), f"/copy/{inner.relative_to(path)}")
    return filled


def replaced(
    name: str, service: Document, copied: Mapping[Path, str], filled: Mapping[Path, Filled], copies: list[Copy]
) -> Iterator[Document | str]:
    """Yield the service's mounts without writable binds, and add what must be copied into it to `copies`."""
    targets = {mount["target"] for mount in service["volumes"]}
    for mount in service["volumes"]:
        if mount["type"] != "bind":
            yield mount
            continue
        source, target, read_only = _source(mount), mount["target"], bool(mount.get("read_only"))
        for inner in (path for path in copied if source in path.parents):
            if (place := os.path.join(target, str(inner.relative_to(source)).replace("$", "$$"))) not in targets:
                targets.add(place)
                # The short syntax tells `node_disks` that this is only a view of another mount's volume.
                yield f"{copied[inner]}:{place}:{'ro' if read_only else 'rw'},nocopy"
        if source not in copied and (outer := next((path for path in source.parents if path in filled), None)):
            # In the short syntax, every Compose lets Docker create a missing source when the container starts.
            inside = f"{filled[outer].path}/{source.relative_to(outer)}".replace("$", "$$")
            yield f"{inside}:{target}:{'ro' if read_only else 'rw'}"
            continue
        if source in copied:
            yield _volume(copied[source], source, target, read_only)
        elif source in _HARMLESS_DEVICES:
            yield mount
            continue
        elif read_only or service.get("read_only"):  # no file can be copied into a read-only container
            yield mount | {"read_only": True}
            continue
        if source.exists() and not read_only and source not in filled:
            copies.append(Copy(name, source, target.replace("$$", "$")))


def copy_into(containers: Containers, container: Container, copy: Copy) -> None:
    """Copy a file or a directory's content into a container that has not started. Blocks."""
    container.reload()
    if container.attrs["HostConfig"]["ReadonlyRootfs"]:  # the engine copies nothing into it, but shares its volumes
        container = _unstarted(containers, container.attrs["Image"], volumes_from=[str(container.id)])
    _put(container, copy.source, copy.target)


def _unstarted(containers: Containers, image: str, **mounts: list[str]) -> Container:
    create = containers.engine.client.containers.create
    return create(image, "unused", labels=containers.labels(), network_mode="none", **mounts)  # type: ignore[arg-type]


def _put(container: Container, source: Path, target: str) -> None:
    """Copy `source` to `target` in the container, keeping owners and modes."""
    with tempfile.TemporaryFile() as archive:
        try:
            with tarfile.open(fileobj=archive, mode="w") as files:
                files.add(source.resolve(), target)
        except OSError as problem:
            raise PlaceError(f"the writable mount {source} could not be copied: {problem}") from problem
        archive.seek(0)
        container.put_archive("/", archive)


def _volume(name: str, source: Path, target: str, read_only: bool) -> Document:
    options = {"read_only": read_only, "volume": {"nocopy": source.exists()}}
    return {"type": "volume", "source": name, "target": target, **options}


def _binds(service: Document) -> Iterator[Document]:
    return (mount for mount in service["volumes"] if mount["type"] == "bind")


def _source(mount: Document) -> Path:
    return Path(os.path.normpath(mount["source"].replace("$$", "$")))
