"""Infers the port on which a Compose service serves clients."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import Any

from cluster.places.docker.compose import images, programs
from cluster.places.docker.compose.compose_cli import Document

#: By a system's usual port: its usual ports for peers and monitoring, which a project may publish alone.
_NOT_FOR_CLIENTS = {
    2181: (2888, 3888, 7000, 8080),
    2379: (2380, 2381),
    3306: (4444, 4567, 4568),
    4222: (6222, 7422, 8222),
    5432: (8008, 9187),
    6379: (8001, 9121, 16379),
    8500: (8300, 8301, 8302, 8502, 8600),
    9000: (9001,),
}
_REDIS_PORT = 6379


def infer(service: Document, exposed: Collection[str], usual: int | None, name: str = "") -> int | None:
    """Return the client port, given the ports that the image exposes and the system's usual one; None if in doubt."""
    if usual == _REDIS_PORT and programs.is_sentinel(name, service):
        usual, exposed = programs.SENTINEL_PORT, ()
    option = re.search(r"--port[= ](\d+)", " ".join(programs.command_line(service)))
    if option and usual is not None and int(option[1]) in (declared(service) or [int(option[1])]):
        return int(option[1])
    for ports in (declared(service), _tcp_ports(service.get("ports", ())), _tcp_ports(exposed)):
        if usual in ports:
            break
        if len(others := ports.difference(_NOT_FOR_CLIENTS.get(usual or 0, ()))) == 1:
            return min(others)
    return usual


def candidates(services: Iterable[Document], *, built: bool = False) -> set[int]:
    """Return the ports that the services declare, or that their images expose."""
    return {
        port for one in services for port in declared(one) | _tcp_ports(images.exposed_ports(one, built=built) or ())
    }


def question(names: Iterable[str], known: Collection[int]) -> str:
    """Return the request for the client port of these services, with the `known` candidates."""
    example = f"`compose: {{file: FILE, port: {min(known, default='PORT')}}}`"
    remedy = f"`port` in `image` or `compose` must say where clients connect to {', '.join(names)}, as in {example}"
    return remedy + (f". The project has {listing(known)} there" if known else "")


def listing(ports: Collection[int]) -> str:
    return f"port{'s' * (len(ports) > 1)} {', '.join(map(str, sorted(ports)))}"


def declared(service: Document) -> frozenset[int]:
    """Return the container's TCP ports in the service's `ports` and `expose`."""
    return _tcp_ports((*service.get("ports", ()), *service.get("expose", ())))


def _tcp_ports(entries: Collection[Any]) -> frozenset[int]:
    return frozenset(port for entry in entries if (port := _tcp_port(entry)) is not None)


def _tcp_port(entry: Any) -> int | None:
    text = f"{entry['target']}/{entry.get('protocol', 'tcp')}" if isinstance(entry, dict) else str(entry)
    port = text.rpartition(":")[2].removesuffix("/tcp")
    return int(port) if port.isdigit() else None
