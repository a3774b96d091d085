"""Puts the volumes of a project's nodes and their backends on faulty disks, without changing their images.

Each node gets one FUSE mount, with a directory for each of its volumes. The volume stays a Docker volume, bound to that
directory, so the engine still fills it from the image, and a job that prepares it still shares it.

A node's volumes are those of its service and its image, or the ones that hold the directories in `data`. A directory in
`data` that is in no volume becomes one. Left out are volumes in memory, read-only ones, and those that nodes share.
A disk reports the directories outside it that its node has written to (`other_files`).

The same holds for a backend, except that `data` does not apply to it. If a backend has a volume, the nodes need none.
Their disks are then empty, and still report what a node that only seems stateless has written elsewhere.
"""

from __future__ import annotations

import contextlib
import posixpath
import socket
import urllib.parse
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path, PurePosixPath

import docker
from docker.models.containers import Container

from cluster.concurrency import all_of
from cluster.container_spec import Deployment
from cluster.errors import PlaceError
from cluster.places import fuse_mount, node_names
from cluster.places.docker import engine
from cluster.places.docker.compose import images, isolation, other_files, project
from cluster.places.docker.compose.compose_cli import Document
from cluster.places.docker.compose.mounts import set_apart
from cluster.places.fuse_mount import Mount
from cluster.places.processes.control_files import DISK_NAME, ControlFiles

#: The prefix of the volumes that get their names here.
_ADDED = "fencepost-disk-"
_OF_CONTAINERS = engine.NODE_LABEL, engine.ROLE_LABEL
_OWN_ENGINE = "use the engine in Fencepost's container (`fencepost docs install`)"
_NO_VOLUME = "has no volume of its own for a faulty disk"
_ADD_VOLUME = "mount one on its data directory in the Compose file, as in `volumes: [/var/lib/database]`"
_NAME_DATA = "name its data directory, as in `compose: {file: FILE, data: /var/lib/service}`"


def machine_problem() -> str | None:
    """Return why no project can get faulty disks on this machine, with a remedy; None if they can."""
    if problem := fuse_mount.unsupported_for_volumes():
        return problem
    try:
        with contextlib.closing(engine.connect()) as client, engine.explained("Docker could not be queried"):
            return _engine_problem(client)
    except PlaceError as failure:
        return str(failure)


def unsupported(deployment: Deployment, system: str) -> str | None:
    """Return why neither the deployment's nodes nor its backends can get faulty disks; None if some can."""
    try:
        _planned(deployment, system)
    except PlaceError as failure:
        return str(failure)
    return None


def with_data(deployment: Deployment, system: str) -> tuple[str, ...]:
    """Return the nodes and the members of stores that have a volume for a faulty disk; none if `unsupported`."""
    try:
        volumes = _planned(deployment, system)
    except PlaceError:
        return ()
    balancers = set(deployment.backends()).difference(*(store.services for store in deployment.stores()))
    return tuple(name for name, own in volumes.items() if own and name not in balancers)


def no_volume(deployment: Deployment, name: str) -> str:
    """Return the problem and the remedy for a node or backend that has no volume for a faulty disk."""
    return f"{name} {_NO_VOLUME}: {_ADD_VOLUME if name in deployment.backends() else _NAME_DATA}"


def _planned(deployment: Deployment, system: str) -> dict[str, dict[str, str]]:
    """Return the volumes that a run would choose. Raises PlaceError.

    An image that has not been built or pulled yet counts as one without volumes.
    """
    if problem := machine_problem():
        raise PlaceError(problem)
    with contextlib.closing(engine.connect()) as client, engine.explained("Docker could not be queried"):
        loaded, backends = project.load(deployment, reuse=True), deployment.backends()
        services = [entry.partition(":")[0] for entry in project.node_services(loaded, deployment.services, system)]
        nodes = dict(zip(deployment.node_names() or node_names(len(services)), services, strict=True))
        for name in (*services, *backends):
            loaded["services"][name]["image"] = images.reference(loaded["services"][name])
        set_apart(loaded, services, backends)
        derived = isolation.derive(loaded, {name: (node, "") for node, name in nodes.items()}, "", {})[0]
        return _volumes(client, derived, nodes, deployment.data, backends)


class _Disk(Mount):
    """A container's disk. `list_others` returns the fingerprints of the files outside it."""

    def __init__(self, home: Path, list_others: Callable[[], Awaitable[dict[str, object]]]) -> None:
        super().__init__(home / "data", home / DISK_NAME, volumes=True)
        self._list_others = list_others
        self._installed: dict[str, object] = {}
        self._elsewhere: set[str] = set()

    async def begin_run(self) -> None:
        if not self._begun:
            self._installed = await self._list_others()
        await super().begin_run()

    async def written_elsewhere(self) -> list[str]:
        changed = (await self._list_others()).items() - self._installed.items()
        self._elsewhere |= {posixpath.dirname(path).rstrip("/") or path for path, _ in changed}
        return sorted(
            one for one in self._elsewhere if self._elsewhere.isdisjoint(map(str, PurePosixPath(one).parents))
        )


class NodeDisks:
    """The faulty disks of one run's nodes and backends. Its methods raise PlaceError."""

    def __init__(self, run: Path, data: Sequence[str], container_of: Callable[[str], Container]) -> None:
        self.controls = ControlFiles()
        self.mounts: dict[str, Mount] = {}
        self._run, self._data, self._container_of = run, data, container_of

    async def attach(
        self, docker_engine: engine.Engine, derived: Document, services: Mapping[str, str], backends: Sequence[str] = ()
    ) -> None:
        """Mount the disks, and bind the volumes of `derived` to them. `services` maps each node to its service."""
        volumes = await docker_engine.call(
            "the volumes could not be found", _volumes, docker_engine.client, derived, services, self._data, backends
        )
        homes: dict[str, Path] = {}
        for node, targets in volumes.items():
            home = self._run / ("nodes" if node in services else "services") / node
            (home / "data").mkdir(parents=True, exist_ok=True)
            is_named = bool(self._data) and node in services
            for name, target in targets.items():
                folder = home / "data" / urllib.parse.quote(target.replace("$$", "$"), safe="")
                folder.mkdir()
                # If the image lacks the directory, the node would have created one that it can write to.
                folder.chmod(0o777 if is_named and name.startswith(_ADDED) else 0o755)
                device = str(folder).replace("$", "$$")
                derived["volumes"][name]["driver_opts"] = {"type": "none", "o": "bind", "device": device}
            self.controls.lay_out_files(node, home, [DISK_NAME])
            homes[node] = home
        for node, home in homes.items():
            covered = set(_covered(derived["services"][services.get(node, node)], derived["volumes"]))
            self.mounts[node] = _Disk(home, partial(self._others, docker_engine, node, covered))
        await all_of(mount.start(self._run) for mount in self.mounts.values())

    async def _others(self, docker_engine: engine.Engine, node: str, covered: Collection[str]) -> dict[str, object]:
        problem = f"the files of {node} could not be listed"
        return await docker_engine.call(problem, other_files.fingerprints, self._container_of(node), covered)

    async def settle(self) -> None:
        """Make durable what the engine and the testbed have copied into the volumes."""
        await all_of(mount.settle() for mount in self.mounts.values())

    def heal(self) -> None:
        """End all disk faults, because a process that waits for its disk cannot exit."""
        for node in self.mounts:
            self.controls.break_disk(node, None, 0)

    async def close(self) -> None:
        mounts, self.mounts = self.mounts, {}
        self.controls.close()
        await all_of(mount.end() for mount in mounts.values())


def _covered(service: Document, volumes: Document) -> Iterator[str]:
    """Yield the paths of a service's volumes that are on a faulty disk or in memory. No others have options."""
    for mount in service["volumes"]:
        source, target = mount.split(":")[-3:-1] if isinstance(mount, str) else (mount.get("source"), mount["target"])
        if volumes.get(source, {}).get("driver_opts"):
            yield posixpath.normpath(target.replace("$$", "$"))


def _volumes(
    client: docker.DockerClient,
    derived: Document,
    services: Mapping[str, str],
    data: Sequence[str],
    backends: Sequence[str] = (),
) -> dict[str, dict[str, str]]:
    """Return what `choose` does, given the volumes that the engine's images declare. Raises PlaceError."""
    if problem := _engine_problem(client):
        raise PlaceError(problem)
    owners = {**services, **{name: name for name in backends}}
    declared = {owner: _of_image(client, derived["services"][name]["image"]) for owner, name in owners.items()}
    return choose(derived, services, declared, data, backends)


def _of_image(client: docker.DockerClient, reference: str) -> Collection[str]:
    try:
        return client.images.get(reference).attrs["Config"].get("Volumes") or ()
    except docker.errors.ImageNotFound:
        return ()


def _engine_problem(client: docker.DockerClient) -> str | None:
    """Return why the engine cannot see the mounts of this process; None if it can."""
    info = client.info()
    if info.get("Name") != socket.gethostname() or "Docker Desktop" in info.get("OperatingSystem", ""):
        return (
            f"the Docker engine runs on another machine ({info.get('Name')}) and cannot see mounts here: {_OWN_ENGINE}"
        )
    options = [option.partition(",")[0].removeprefix("name=") for option in info.get("SecurityOptions") or ()]
    confined = next((name for name in ("rootless", "userns", "selinux") if name in options), None)
    return confined and f"FUSE volumes are not supported on a Docker engine with the option {confined}: {_OWN_ENGINE}"


def choose(
    derived: Document,
    services: Mapping[str, str],
    declared: Mapping[str, Collection[str]],
    data: Sequence[str],
    backends: Sequence[str] = (),
) -> dict[str, dict[str, str]]:
    """Map each node and backend to the names and paths of the volumes for its disk.

    `declared` has the volumes of each one's image. Volumes without a name get one in `derived`. Raises PlaceError if a
    node has none, and no backend has any.
    """
    chosen: dict[str, dict[str, str]] = {}
    for node, name in services.items():
        named = [PurePosixPath(path.replace("{node}", node).replace("$", "$$")) for path in data]
        chosen[node] = _own_volumes(derived, name, services.values(), declared[node], named)
    for name in backends:
        chosen[name] = _own_volumes(derived, name, [*services.values(), *backends], declared[name], ())
    bare = next((name for node, name in services.items() if not chosen[node]), None)
    if bare is None or any(chosen[name] for name in backends):
        return chosen
    if backends:
        # Tiers are ordered by role, so a database comes after its pooler.
        raise PlaceError(f"{backends[-1]} {_NO_VOLUME}: {_ADD_VOLUME}. If {bare} keeps data itself, {_NAME_DATA}")
    raise PlaceError(f"{bare} {_NO_VOLUME}: {_NAME_DATA}")


def _own_volumes(
    derived: Document, name: str, rivals: Collection[str], declared: Collection[str], named: Sequence[PurePosixPath]
) -> dict[str, str]:
    """Return the paths, by name, of the volumes that a service shares with none of the `rivals`."""
    service = derived["services"][name]
    others = (derived["services"][other] for other in rivals if other != name)
    shared = {mount.get("source") for other in others for mount in other["volumes"] if isinstance(mount, dict)}
    mounts: dict[PurePosixPath, Document | None] = {PurePosixPath(path): {} for path in declared}
    mounts |= dict(_mounts(service, derived["volumes"], shared - {None}))
    if named:
        holders = {path: _holder(path, mounts) for path in named}
        mounts |= {path: {} for path, holder in holders.items() if holder is None}
        wanted = {*holders.values(), *(one for one in mounts for path in named if one.is_relative_to(path))}
        mounts = {path: mount for path, mount in mounts.items() if path in wanted}
    own = {}
    for number, (path, mount) in enumerate(mounts.items()):
        if mount is None:
            continue
        if not mount:
            service["volumes"].append(mount := {"type": "volume", "target": str(path)})
        if not mount.get("source"):
            mount["source"] = f"{_ADDED}{name}-{number}"
            labels = {key: value for key, value in service["labels"].items() if key not in _OF_CONTAINERS}
            derived["volumes"][mount["source"]] = {"labels": labels}
        own[mount["source"]] = str(path)
    return own


def _holder(path: PurePosixPath, mounts: Mapping[PurePosixPath, Document | None]) -> PurePosixPath | None:
    """Return the path of the volume that holds a directory; None if it is in none that can go on a faulty disk."""
    innermost = next((one for one in (path, *path.parents) if one in mounts), None)
    if innermost == path and mounts[path] is None:
        raise PlaceError(f"`data` names {path}, but that mount is shared, read-only or in memory")
    return None if innermost is None or mounts[innermost] is None else innermost


def _mounts(
    service: Document, volumes: Document, shared: Collection[object]
) -> Iterator[tuple[PurePosixPath, Document | None]]:
    """Yield the path of each of a service's mounts, with the mount if it can go on a faulty disk."""
    in_memory = service.get("tmpfs", ())
    for entry in [in_memory] if isinstance(in_memory, str) else in_memory:
        yield PurePosixPath(entry.partition(":")[0]), None
    for mount in service["volumes"]:
        if isinstance(mount, str):
            yield PurePosixPath(mount.split(":")[-2]), None
            continue
        settings = volumes.get(mount.get("source"), {})
        own = mount["type"] == "volume" and not mount.get("read_only") and mount.get("source") not in shared
        plain = not settings.get("driver_opts") and not settings.get("external")
        yield PurePosixPath(mount["target"]), mount if own and plain else None
