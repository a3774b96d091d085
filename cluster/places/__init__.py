"""The places where a cluster can run, by name."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from types import MappingProxyType
from typing import Protocol, runtime_checkable

from cluster.errors import PlaceError
from cluster.places.base import Place, PlaceFactory
from cluster.places.ssh.hosts import Host
from cluster.registry import UnknownNameError, resolve
from cluster.systems.base import Address, System

_BUILTIN = MappingProxyType(
    {
        "local": "cluster.places.local:LocalPlace",
        "docker": "cluster.places.docker.place:DockerPlace",
        "ssh": "cluster.places.ssh.place:SshPlace",
        "existing": "cluster.places.existing:ExistingPlace",
        "sim": "cluster.places.sim:SimPlace",
    }
)


@runtime_checkable
class Simulation(Protocol):
    """What makes a place that lives in virtual time: on an event loop of its own kind, and from a seed."""

    def new_loop(self) -> asyncio.AbstractEventLoop: ...
    def __call__(self, system: System, nodes: Sequence[str], folder: Path, *, seed: int) -> Place: ...


@runtime_checkable
class Preparable(Protocol):
    """What makes a place that needs something once, before any run: an image, say."""

    def prepare(self, say: Callable[[str], object]) -> None:
        """`say` gets a line for each step that takes long. Raises PlaceError."""


@runtime_checkable
class PreparesSystem(Protocol):
    """What makes a place that needs something for each system: the image that its nodes run from, say."""

    def prepare_system(self, system: System, say: Callable[[str], object]) -> None:
        """As `Preparable.prepare`."""


@runtime_checkable
class OfServers(Protocol):
    """What makes a place whose nodes run already."""

    takes_servers: bool

    def __call__(self, system: System, nodes: Sequence[str], folder: Path, *, servers: Sequence[Address]) -> Place: ...


@runtime_checkable
class OnHosts(Protocol):
    """What makes a place on machines that a user names."""

    def prepare_hosts(self, hosts: Sequence[Host], say: Callable[[str], object], *, accept_new: bool) -> None:
        """See that there is what a run needs; `accept_new`: take the word of hosts that nobody knows. Raises
        PlaceError."""

    def __call__(self, system: System, nodes: Sequence[str], folder: Path, *, hosts: Sequence[Host]) -> Place: ...


@runtime_checkable
class ChoosesNetwork(Protocol):
    """What makes a place whose nodes can reach each other in several ways."""

    def network_words(self, wanted: str | None) -> str:
        """Which way it is, if this one is wanted (None: the best that there can be), and why no better one. Raises
        PlaceError."""

    def __call__(
        self,
        system: System,
        nodes: Sequence[str],
        folder: Path,
        *,
        network: str | None = None,
        outside: Sequence[Address] = (),
    ) -> Place:
        """`outside`: servers that aren't of the run, and that nodes have to reach."""


@runtime_checkable
class Selective(Protocol):
    """What makes a place that can't run every system."""

    def unfit(self, system: System) -> str | None:
        """Why it can't run the system; None if it can."""


def names() -> tuple[str, ...]:
    return tuple(_BUILTIN)


def load(name: str) -> PlaceFactory:
    """What makes a place called `name`, or `package.module:Class` of the user's own. Raises UnknownNameError."""
    factory: PlaceFactory = resolve("place", _BUILTIN, name)
    if not callable(factory) or not hasattr(factory, "capabilities"):
        raise UnknownNameError(f"place {name!r} is no place: it can't be called, or states no capabilities")
    return factory


def unfit(name: str, system: System) -> str | None:
    """Why the place can't run the system; None if it can. Raises UnknownNameError."""
    factory = load(name)
    return factory.unfit(system) if isinstance(factory, Selective) else None


def takes_servers(name: str) -> bool:
    """Whether its nodes run already, and the user says where. Raises UnknownNameError."""
    return isinstance(load(name), OfServers)


def needs_hosts(name: str) -> bool:
    """Whether the user has to name hosts for it. Raises UnknownNameError."""
    return isinstance(load(name), OnHosts)


def network(name: str, wanted: str | None) -> str | None:
    """How the place's nodes reach each other, in words; None where there is one way only. Raises UnknownNameError,
    PlaceError."""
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
) -> Place:
    """A place for one run; `hosts`, `servers`, `network` and `outside` for one that needs them. Raises
    UnknownNameError, PlaceError."""
    factory = load(name)
    if isinstance(factory, OfServers):
        return factory(system, nodes, folder, servers=servers)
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
) -> None:
    """See that there is what the place needs, to run `system` if one is given; may take minutes the first time.
    Raises UnknownNameError, PlaceError."""
    factory = load(name)
    if not hasattr(os, "fork") and not isinstance(factory, Simulation):
        raise PlaceError(f"the place {name} needs Linux (on Windows, use WSL); --place sim runs anywhere")
    if isinstance(factory, OnHosts):
        factory.prepare_hosts(hosts, say, accept_new=accept_new_host_keys)
    if isinstance(factory, Preparable):
        factory.prepare(say)
    if system is not None and isinstance(factory, PreparesSystem):
        factory.prepare_system(system, say)


def loop_factory(name: str) -> Callable[[], asyncio.AbstractEventLoop] | None:
    """What makes the event loop that runs at this place need; None: any. Raises UnknownNameError."""
    factory = load(name)
    return factory.new_loop if isinstance(factory, Simulation) else None


def node_names(count: int) -> tuple[str, ...]:
    """The names of a cluster's nodes: n1, n2, ..."""
    return tuple(f"n{number}" for number in range(1, count + 1))
