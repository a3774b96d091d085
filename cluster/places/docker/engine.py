"""The Docker engine, called from asyncio, with readable errors and labelled resources.

The SDK blocks, so calls run in threads. A cancelled call continues in its thread; `settle` waits for such calls.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, ParamSpec, TypeVar

import docker
import requests
from docker.errors import APIError, DockerException, ImageNotFound, NotFound
from docker.models.containers import Container
from docker.models.networks import Network
from docker.models.volumes import Volume

from cluster.errors import PlaceError
from cluster.places.docker import cli_context
from cluster.places.ownership_markers import Harness
from cluster.places.processes import log_limits
from cluster.plurals import counted

P = ParamSpec("P")
T = TypeVar("T")

#: On every container, network and volume.
RUN_LABEL = "fencepost.run"
HARNESS_LABEL = "fencepost.harness"
FOLDER_LABEL = "fencepost.folder"
NODE_LABEL = "fencepost.node"
ROLE_LABEL = "fencepost.role"
NODE_ROLE, AGENT_ROLE, CLOCK_ROLE = "node", "agent", "clock"

#: A busy engine answers within seconds.
CALL_TIMEOUT_S = 60
THREADS = 32

#: Removal can fail while a container is exiting or leaving its network.
REMOVE_ATTEMPTS = 3


def connect() -> docker.DockerClient:
    """Connect to the engine of DOCKER_HOST or the current context, as `docker` does. Raises PlaceError."""
    # They log every request.
    for chatty in ("urllib3", "docker"):
        logging.getLogger(chatty).setLevel(logging.INFO)
    options: dict[str, Any] = {"timeout": CALL_TIMEOUT_S, "max_pool_size": THREADS}
    named = os.environ.get("DOCKER_HOST")
    selected = {} if named else cli_context.selected()
    try:
        client = docker.from_env(**options) if named else docker.DockerClient(**selected, **options)
        # No proxy applies to a local socket, and looking for one takes a fifth of each request's CPU time.
        client.api.trust_env = not client.api.base_url.startswith("http+docker://local")
        client.ping()
    except Exception as problem:  # a malformed address and ssh:// raise unrelated types
        raise PlaceError(
            f"Docker can't be reached: {error_text(problem)}. Start its engine (Docker Desktop, or dockerd); this user"
            " needs access to its socket; DOCKER_HOST or a Docker context says where it is, if not at the usual place"
        ) from problem
    return client


@contextlib.contextmanager
def explained(what: str) -> Iterator[None]:
    """Convert engine errors to a PlaceError that starts with `what`."""
    try:
        yield
    except (DockerException, requests.RequestException) as problem:
        raise PlaceError(f"{what}: {error_text(problem)}") from problem


def error_text(problem: Exception) -> str:
    """Return the engine's explanation without the request URL."""
    if isinstance(problem, APIError) and problem.explanation:
        return " ".join(str(problem.explanation).split())
    return str(problem) or type(problem).__name__


class Engine:
    """One connection to the engine, for one run."""

    def __init__(self) -> None:
        self.client = connect()
        self._threads = ThreadPoolExecutor(THREADS, thread_name_prefix="docker")
        self._running: set[Future[Any]] = set()

    async def call(self, what: str, work: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Run a blocking Docker call in a thread.

        On failure, raise PlaceError with a message that starts with `what`.
        """
        future = self._threads.submit(functools.partial(work, *args, **kwargs))
        self._running.add(future)
        future.add_done_callback(self._running.discard)
        with explained(what):
            return await asyncio.wrap_future(future)

    async def settle(self, budget_s: float) -> None:
        """Wait for the Docker calls that are still running in threads after their callers were cancelled."""
        if running := tuple(self._running):
            await asyncio.to_thread(wait, running, budget_s)

    def close(self) -> None:
        self._threads.shutdown(wait=False)
        self.client.close()


@dataclass(frozen=True, slots=True)
class RunResources:
    """One run's containers, networks and volumes."""

    run: str
    harness: Harness | None
    folder: Path | None
    containers: tuple[Container, ...] = field(compare=False, default=())
    networks: tuple[Network, ...] = field(compare=False, default=())
    volumes: tuple[Volume, ...] = field(compare=False, default=())

    @property
    def what(self) -> str:
        volumes = f", {counted(len(self.volumes), 'volume')}" if self.volumes else ""
        return f"{counted(len(self.containers), 'container')}{volumes} and {counted(len(self.networks), 'network')}"


def resources(client: docker.DockerClient, run: str | None = None) -> list[RunResources]:
    """Return the resources of all runs, or only of `run`. Raises PlaceError."""
    wanted = RUN_LABEL if run is None else f"{RUN_LABEL}={run}"
    with explained("containers and networks could not be listed"):
        # Without sparse listing the SDK inspects each, and fails when one has gone meanwhile.
        containers = client.containers.list(all=True, filters={"label": wanted}, sparse=True)
        networks = client.networks.list(filters={"label": wanted})
        volumes = client.volumes.list(filters={"label": wanted})
    found = {one.attrs["Labels"][RUN_LABEL]: one.attrs["Labels"] for one in (*volumes, *networks, *containers)}
    return [
        RunResources(
            name,
            Harness.parse(labels.get(HARNESS_LABEL, "")),
            Path(labels[FOLDER_LABEL]) if FOLDER_LABEL in labels else None,
            tuple(one for one in containers if one.attrs["Labels"][RUN_LABEL] == name),
            tuple(one for one in networks if one.attrs["Labels"][RUN_LABEL] == name),
            tuple(one for one in volumes if one.attrs["Labels"][RUN_LABEL] == name),
        )
        for name, labels in sorted(found.items())
    ]


def compose_project(run: str) -> str:
    """Return the name of the run's Compose project."""
    return f"fencepost-{run}"


def hook_containers(client: docker.DockerClient, run: str) -> list[Container]:
    """Return the containers of the run's `pre_start` hooks, which have only Compose's labels and outlive a failure."""
    with explained("containers could not be listed"):
        label = f"com.docker.compose.project={compose_project(run)}"
        found = client.containers.list(all=True, filters={"label": label}, sparse=True)
    return [one for one in found if RUN_LABEL not in one.attrs["Labels"]]


def alive(client: docker.DockerClient, run: str, role: str) -> set[str]:
    """Return the names of the nodes that have a running or paused container labelled `role`. Raises PlaceError."""
    with explained("containers could not be listed"):
        found = client.api.containers(all=True, filters={"label": [f"{RUN_LABEL}={run}", f"{ROLE_LABEL}={role}"]})
    return {one["Labels"][NODE_LABEL] for one in found if one["State"] in ("running", "paused")}


def collect_logs(left: RunResources, folder: Path) -> list[str]:
    """Save the agents' logs beside those of their nodes and services in `folder`, and return the errors."""
    problems = []
    for container in left.containers:
        labels = container.attrs.get("Labels") or {}
        node, role = labels.get(NODE_LABEL), labels.get(ROLE_LABEL)
        if node is not None and role == AGENT_ROLE:
            try:
                with explained(f"the log of {node}'s {role} could not be saved"):
                    home = folder / ("services" if (folder / "services" / node).is_dir() else "nodes") / node
                    collect_log(container, home / "agent.log")
            except (PlaceError, OSError) as problem:
                problems.append(str(problem))
    return problems


def collect_log(container: Container, path: Path) -> None:
    pieces = iter(container.logs(stream=True, follow=False))
    first = next(pieces, b"")
    if first:
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("wb") as file:
            file.write(first)
            file.writelines(pieces)
        log_limits.cut(path)


def remove(client: docker.DockerClient, run: str) -> None:
    """Remove a run's resources. Raises PlaceError if any remain."""
    problems: list[str] = []
    for _ in range(REMOVE_ATTEMPTS):
        left = resources(client, run)
        if not left:
            return
        problems = list(filter(None, map(_remove_container, hook_containers(client, run))))
        problems += [*_remove_containers(left), *_remove_networks_and_volumes(left)]
    left = resources(client, run)
    if left:
        raise PlaceError(f"{left[0].what} could not be removed: {'; '.join(problems)}")


def _remove_containers(left: Iterable[RunResources]) -> list[str]:
    """Remove agents last, because nodes use their network namespaces."""
    containers = [container for left in left for container in left.containers]
    agents = [one for one in containers if (one.attrs.get("Labels") or {}).get(ROLE_LABEL) == AGENT_ROLE]
    problems: list[str] = []
    with ThreadPoolExecutor(THREADS) as threads:
        for group in ([one for one in containers if one not in agents], agents):
            problems += filter(None, threads.map(_remove_container, group))
    return problems


def _remove_container(container: Container) -> str | None:
    return _problem(lambda: container.remove(force=True, v=True))


def _remove_networks_and_volumes(runs: Sequence[RunResources]) -> list[str]:
    removals: list[Callable[[], object]] = [network.remove for run in runs for network in run.networks]
    removals += [volume.remove for run in runs for volume in run.volumes]
    return list(filter(None, map(_problem, removals)))


def _problem(work: Callable[[], object]) -> str | None:
    try:
        work()
    except NotFound:
        return None
    except (DockerException, requests.RequestException) as problem:
        return error_text(problem)
    return None


def has_image(client: docker.DockerClient, name: str) -> bool:
    with explained(f"the image {name} could not be looked up"):
        try:
            client.images.get(name)
        except ImageNotFound:
            return False
    return True
