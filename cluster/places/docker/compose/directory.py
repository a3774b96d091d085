"""Lists the names and ports at which a client inside a Compose project's network would reach its containers."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from docker.models.containers import Container

from cluster.address import is_loopback
from cluster.places.agents.network_agent import AGENT_PORT
from cluster.places.base import Directory
from cluster.places.docker.compose import sockets
from cluster.systems.base import Address


@dataclass(frozen=True, slots=True)
class Host:
    """A service's container in the run's network. `pid` is a process in its network namespace."""

    service: str
    address: str
    names: tuple[str, ...]
    declared_ports: frozenset[int]
    pid: int

    @staticmethod
    def of(service: str, container: Container, network: str, declared_ports: frozenset[int]) -> Host | None:
        """Inspect a container. Return None if it has no address, like a job that has finished."""
        container.reload()
        attached = container.attrs["NetworkSettings"]["Networks"].get(network) or {}
        if not attached.get("IPAddress"):
            return None
        names = tuple(dict.fromkeys([service, *(attached.get("Aliases") or ())]))
        return Host(service, attached["IPAddress"], names, declared_ports, container.attrs["State"]["Pid"])


def directory_of(nodes: Mapping[str, Address], hosts: list[Host], *, reachable: bool) -> Directory:
    """Return the directory of a project whose nodes serve clients at `nodes`.

    Other ports and services are included only if they are `reachable` from this machine.
    """
    others = {}
    for host in hosts if reachable else ():
        for port in sorted({*host.declared_ports, *_listening(host.pid)} - {AGENT_PORT}):
            if (address := Address(host.address, port)) not in nodes.values():
                label = f"{host.service}:{port}"
                others[str(address) if label in others else label] = address  # replicas share a name
    return Directory(nodes, others, tuple((name, host.address) for host in hosts for name in host.names))


def _listening(pid: int) -> Iterator[int]:
    """Yield the TCP ports that are open beyond loopback in the process's network. Few services declare them all."""
    return (address.port for address in sockets.listeners(pid) if not is_loopback(address.host))
