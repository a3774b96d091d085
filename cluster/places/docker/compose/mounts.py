"""Replaces a project's writable bind mounts with copies, so that a run never changes the user's files.

1. A directory becomes a volume if it is mounted writable, or if it is missing and Docker would create it. Services that
   shared the directory share the volume.
2. A path inside such a directory is mounted from that volume, so what one service writes there reaches the others.
3. A read-only directory that contains such a directory gets the volume mounted at that place.
4. Any other writable file is copied into each container that mounts it.
"""

from __future__ import annotations

import os
import tarfile
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from docker.models.containers import Container

from cluster.errors import PlaceError
from cluster.places.docker.compose.compose_cli import Document
from cluster.places.docker.container_settings import Containers

#: Every container has these devices already. Mounting /dev/null is the usual way to blank a file of an image.
_HARMLESS_DEVICES = frozenset(Path("/dev", name) for name in ("null", "zero", "full", "random", "urandom"))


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


def copied_directories(project: Document) -> dict[Path, str]:
    """Map each outermost host directory that must be copied to the name of the volume that replaces it."""
    binds = [mount for service in project["services"].values() for mount in _binds(service)]
    missing = {_source(mount) for mount in binds if not _source(mount).exists()}
    # A read-only directory has no mount point for a directory that is missing from it.
    paths = missing | {
        path
        for mount in binds
        if (path := _source(mount)).is_dir()
        and (not mount.get("read_only") or any(path in one.parents for one in missing))
    }
    outermost = sorted(path for path in paths if paths.isdisjoint(path.parents))
    return {path: f"fencepost-bind-{number}" for number, path in enumerate(outermost)}


def fill_enclosing(containers: Containers, project: Document) -> dict[Path, Filled]:
    """Create and fill the volumes of the copied directories that contain another mount's source. Blocks.

    Engines before version 26 cannot mount a part of a volume, so such a part is bound by its path.
    """
    sources = {_source(mount) for service in project["services"].values() for mount in _binds(service)}
    client, filled = containers.engine.client, {}
    for path, name in copied_directories(project).items():
        if any(path in source.parents for source in sources):
            volume = client.volumes.create(containers.name(name), labels=containers.labels())
            filled[path] = Filled(str(volume.name), volume.attrs["Mountpoint"])
            if path.exists():
                _put(_unstarted(containers, containers.image, volumes=[f"{volume.name}:/copy"]), path, "/copy")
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
        if outer := next((path for path in source.parents if path in filled), None):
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
            for inner in (path for path in copied if source in path.parents):
                if (place := os.path.join(target, str(inner.relative_to(source)).replace("$", "$$"))) not in targets:
                    yield _volume(copied[inner], inner, place, True)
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
