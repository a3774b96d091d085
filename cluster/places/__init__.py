"""The registry of places: the environments in which a cluster can run, such as `local`, `docker` and `ssh`."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from pathlib import Path
from types import MappingProxyType
from typing import Protocol, runtime_checkable

from cluster import linux_only
from cluster.container_spec import REMOVE_MEMBER, TRANSFER, Deployment
from cluster.errors import PlaceError
from cluster.places.base import Capability, Place, PlaceFactory
from cluster.places.ssh.host_config import Host
from cluster.registry import UnknownNameError, resolve
from cluster.systems.base import Address, System

_BUILTIN = MappingProxyType(
    {
        "local": "cluster.places.local:LocalPlace",
        "docker": "cluster.places.docker.place:DockerPlace",
        "ssh": "cluster.places.ssh.place:SshPlace",
        "existing": "cluster.places.existing_servers:ExistingPlace",
        "sim": "cluster.places.sim:SimPlace",
    }
)
_FOR_DEPLOYMENTS = "cluster.places.docker.compose.place:ComposePlace"


@runtime_checkable
class Simulation(Protocol):
    """The factory of a seeded, virtual-time place with its own event loop."""

    def new_loop(self) -> asyncio.AbstractEventLoop: ...
    def __call__(self, system: System, nodes: Sequence[str], folder: Path, *, seed: int) -> Place: ...


@runtime_checkable
class Preparable(Protocol):
    """The factory of a place that needs one-time preparation, such as building an image."""

    def prepare(self, say: Callable[[str], object]) -> None:
        """Prepare the place, reporting each slow step to `say`. Raises PlaceError."""


@runtime_checkable
class PreparesSystem(Protocol):
    """The factory of a place that needs preparation for each system, such as its node image."""

    def prepare_system(self, system: System, say: Callable[[str], object]) -> None:
        """Prepare the place for this system, reporting each slow step to `say`. Raises PlaceError."""


@runtime_checkable
class OfServers(Protocol):
    """A place factory that connects to servers that are already running, instead of starting nodes."""

    takes_servers: bool

    def __call__(self, system: System, nodes: Sequence[str], folder: Path, *, servers: Sequence[Address]) -> Place: ...


@runtime_checkable
class OnHosts(Protocol):
    """The factory of a place that runs on the user's hosts."""

    def prepare_hosts(self, hosts: Sequence[Host], say: Callable[[str], object], *, accept_new: bool) -> None:
        """Check that the SSH hosts meet a run's requirements. Raises PlaceError.

        If `accept_new` is true, unknown host keys are trusted.
        """

    def __call__(self, system: System, nodes: Sequence[str], folder: Path, *, hosts: Sequence[Host]) -> Place: ...


@runtime_checkable
class ChoosesNetwork(Protocol):
    """The factory of a place that supports several kinds of network."""

    def network_words(self, wanted: str | None) -> str:
        """Describe the network used for `wanted` (None: the best available), and any fallback. Raises PlaceError."""

    def __call__(
        self,
        system: System,
        nodes: Sequence[str],
        folder: Path,
        *,
        network: str | None = None,
        outside: Sequence[Address] = (),
    ) -> Place:
        """Create the place. `outside` lists external servers that the nodes must reach."""


@runtime_checkable
class Selective(Protocol):
    """The factory of a place that cannot run every system."""

    def unfit(self, system: System) -> str | None:
        """Return why the place can't run the system, or None if it can."""


def names() -> tuple[str, ...]:
    return tuple(_BUILTIN)


def load(name: str) -> PlaceFactory:
    """Return the factory for a built-in place or a user's `package.module:Class`. Raises UnknownNameError."""
    factory: PlaceFactory = resolve("place", _BUILTIN, name)
    if not callable(factory) or not hasattr(factory, "capabilities"):
        raise UnknownNameError(f"place {name!r} is invalid: it must be callable and declare its capabilities")
    return factory


def capabilities(name: str, deployment: Deployment | None = None) -> frozenset[Capability]:
    """Return the kinds of fault that the place supports. Raises UnknownNameError.

    With a `deployment`, return those that it supports on the user's own containers.
    """
    if deployment is None or takes_servers(name):
        return load(name).capabilities
    commands = dict(deployment.commands)
    declared = {
        Capability.REPLACE_IMAGES: deployment.previous is not None,
        Capability.RUN_COMMANDS: bool(commands),
        Capability.MOVE_LEADERSHIP: TRANSFER in commands,
        Capability.CHANGE_MEMBERS: REMOVE_MEMBER in commands,
    }
    return load(_FOR_DEPLOYMENTS).capabilities.union(able for able, given in declared.items() if given)


def unfit(name: str, system: System) -> str | None:
    """Return why the place can't run the system, or None if it can. Raises UnknownNameError."""
    factory = load(name)
    return factory.unfit(system) if isinstance(factory, Selective) else None


def takes_servers(name: str) -> bool:
    """Return whether the place uses running servers that the user lists. Raises UnknownNameError."""
    return isinstance(load(name), OfServers)


def needs_hosts(name: str) -> bool:
    """Return whether the place needs a list of hosts. Raises UnknownNameError."""
    return isinstance(load(name), OnHosts)


def network(name: str, wanted: str | None) -> str | None:
    """Describe how the place `name` will connect its nodes, if the user asks for the network type `wanted`.

    Return None if the place has only one network type. Raises UnknownNameError, PlaceError.
    """
    factory = load(name)
    return factory.network_words(wanted) if isinstance(factory, ChoosesNetwork) else None


def create(
    name: str,
    system: System,
    nodes: Sequence[str],
    folder: Path,
    seed: int,
    hosts: Sequence[Host] = (),
    *,
    servers: Sequence[Address] = (),
    network: str | None = None,
    outside: Sequence[Address] = (),
    deployment: Deployment | None = None,
) -> Place:
    """Create a place for one run, passing it the arguments that it supports. Raises UnknownNameError, PlaceError."""
    factory = load(name)
    if isinstance(factory, OfServers):
        return factory(system, nodes, folder, servers=servers)
    if deployment is not None:
        place: Place = resolve("place", {}, _FOR_DEPLOYMENTS)(system, nodes, folder, deployment)
        return place
    if (network is not None or outside) and isinstance(factory, ChoosesNetwork):
        return factory(system, nodes, folder, network=network, outside=outside)
    if isinstance(factory, OnHosts):
        return factory(system, nodes, folder, hosts=hosts)
    if isinstance(factory, Simulation):
        return factory(system, nodes, folder, seed=seed)
    return factory(system, nodes, folder)


def prepare(
    name: str,
    say: Callable[[str], object],
    hosts: Sequence[Host] = (),
    *,
    accept_new_host_keys: bool = False,
    system: System | None = None,
    deployment: Deployment | None = None,
) -> None:
    """Prepare the place, and `system` if given. The first call may take minutes. Raises UnknownNameError,
    PlaceError."""
    factory = load(name)
    if not isinstance(factory, Simulation) and (problem := linux_only.refusal(f"the place {name}")):
        raise PlaceError(problem)
    if isinstance(factory, OnHosts):
        factory.prepare_hosts(hosts, say, accept_new=accept_new_host_keys)
    if deployment is None and isinstance(factory, Preparable):
        factory.prepare(say)
    if deployment is not None:
        resolve("place", {}, _FOR_DEPLOYMENTS).prepare(deployment, say, system)
    elif system is not None and isinstance(factory, PreparesSystem):
        factory.prepare_system(system, say)


def prepared(deployment: Deployment | None) -> object:
    """Return what `prepare` has learned, for `preload` in another process. It may contain secrets."""
    return deployment and resolve("place", {}, _FOR_DEPLOYMENTS).prepared()


def preload(name: str, prepared: object) -> None:
    """Do once what every fork of this process would repeat before it starts a cluster. This starts no thread."""
    if name in _BUILTIN:
        load(name)
    if prepared is not None:
        resolve("place", {}, _FOR_DEPLOYMENTS).preload(prepared)


def loop_factory(name: str) -> Callable[[], asyncio.AbstractEventLoop] | None:
    """Return the factory of the event loop that the place needs, or None for the default. Raises UnknownNameError."""
    return getattr(load(name), "new_loop", None)  # as in `Simulation`, whose `isinstance` is slow before Python 3.12


def node_names(count: int) -> tuple[str, ...]:
    """Return the names of a cluster's nodes: n1, n2, ..."""
    return tuple(f"n{number}" for number in range(1, count + 1))
