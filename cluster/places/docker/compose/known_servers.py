"""Recognizes the servers that Fencepost can ask for their leader, in containers whose adapter names no `server`.

The run's system stays the generic one. A server's module also declares which faults its locks need not survive, and
names its bugs, and neither may change because of a guess.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from cluster import systems
from cluster.container_spec import split_reference
from cluster.places.docker.compose import programs
from cluster.places.docker.compose.compose_cli import Document
from cluster.places.docker.compose.leader_probe import by_node
from cluster.systems.base import Address, NodeStatus, NodeUnreachable, System
from cluster.systems.server import Server, access_of

#: Each system, the names of its images, and its programs.
_SERVERS = (
    ("etcd", r"etcd", r"etcd"),
    ("zookeeper", r"(cp-)?zookeeper", r"zkServer\.sh|zookeeper-server-start(\.sh)?"),
    ("consul", r"consul(-enterprise)?", r"consul"),
    ("mongodb", r"(percona-server-)?mongo(db)?(-(community|enterprise)-server)?", r"mongod"),
)


def recognize(nodes: Iterable[Document]) -> str | None:
    """Return the system that all of these services run; None if it is unknown."""
    found = set(map(_system_of, nodes))
    return found.pop() if len(found) == 1 else None


def _system_of(service: Document) -> str | None:
    image = split_reference(service.get("image", ""))[0].rpartition("/")[2]
    program = next(iter(programs.main_command(service)), "").rpartition("/")[2]
    for system, images, executables in _SERVERS:
        # An image also has the server's tools, and may be the base of the team's own code.
        if re.fullmatch(executables, program) or (re.fullmatch(images, image) and program in ("", "agent")):
            return system
    return None


def usual_port(service: Document) -> int | None:
    """Return the usual client port of the server that the service runs, if that is known."""
    name = _system_of(service)
    return None if name is None else getattr(systems.create(name), "usual_port", None)


class KnownServer:
    """Asks nodes for their leader in the protocol of the system `name`, with the credentials of the run's `system`."""

    def __init__(self, name: str, system: System) -> None:
        self._server = systems.create(name)
        assert isinstance(self._server, Server)
        self._server.access = access_of(system)
        self._found = False
        self._answered = False
        self._answers: dict[str, str] = {}

    async def status(self, node: str, address: Address, timeout: float) -> NodeStatus | None:
        """Return the node's status; None while no node has understood the question. Raises NodeUnreachable."""
        try:
            status = await self._server.status(address, timeout)
        except NodeUnreachable:
            self._answers.setdefault(node, "got no valid answer")
            if self._answered:
                raise
            return None
        self._answered = True
        self._found |= status.leads
        self._answers[node] = "found a follower"
        return status

    def problem(self) -> str | None:
        """Describe why no leader was ever found although the nodes were asked; else None."""
        if self._found or not self._answers:
            return None
        found = f"the status request of {self._server.name} never found a leader: {by_node(self._answers)}"
        return f"{found}. Set `auth` or `tls` if the nodes need it, or give a `leader` probe"
