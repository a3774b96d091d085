"""A MongoDB replica set called `rs`. Locks are documents that clients update conditionally."""

from __future__ import annotations

import re
import struct
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any

from cluster.systems.base import Address, Feature, Launch, NodeCounts, NodeStatus, NodeUnreachable, NodeView
from cluster.systems.server import Server, members

_OP_MSG = 2013


def _bson(document: Mapping[str, Any]) -> bytes:
    """Encode strings, 32-bit integers, lists and documents, which is all that the probes send."""
    body = b""
    for name, value in document.items():
        if isinstance(value, str):
            kind, data = 0x02, struct.pack("<i", len(value.encode()) + 1) + value.encode() + b"\0"
        elif isinstance(value, int):
            kind, data = 0x10, struct.pack("<i", value)
        elif isinstance(value, list):
            kind, data = 0x04, _bson({str(index): item for index, item in enumerate(value)})
        else:
            kind, data = 0x03, _bson(value)
        body += bytes([kind]) + f"{name}\0".encode() + data
    return struct.pack("<i", len(body) + 5) + body + b"\0"


def request(**command: Any) -> bytes:
    """Return an OP_MSG with a command for the admin database."""
    body = _bson({**command, "$db": "admin"})
    return struct.pack("<iiiiIB", len(body) + 21, 1, 0, _OP_MSG, 0, 0) + body


class MongoDB(Server):
    """A MongoDB replica set. Faults target its primary as `leader`."""

    name = "mongodb"
    #: `$$NOW` and TTL indexes use the wall clock.
    limits = MappingProxyType({"clock": "wall"})
    node_counts = NodeCounts(3, 1, 7)  # at most seven members can vote
    tells_addresses = redirects_clients = True
    features = frozenset({Feature.DATA})
    program = "mongod"
    conda_packages = ("mongodb",)
    default_version = "8.3"
    oldest_version = "5.0"
    usual_port = 27017
    schemes = ("mongodb", "mongodb")
    hello = request(hello=1)
    #: The BSON field that follows the content of every reply.
    welcome = b"\x01ok\0"
    election_timeout_ms = 3_000
    #: The members of a set that this run launched and has not yet seen initiated, and the node that initiates it.
    _uninitiated: Sequence[Address] | None = None
    _initiator: Address | None = None

    def launch(self, node: NodeView) -> Launch:
        self.require_real_addresses(node)
        if self._uninitiated is None or not node.peers:
            self._uninitiated = list(members(node).values())
        return self.command(
            *("--bind_ip", node.listen.host, "--port", node.listen.port, "--dbpath", node.data, "--replSet", "rs"),
            *("--wiredTigerCacheSizeGB", 0.25, "--oplogSize", 16, "--nounixsocket", "--quiet"),
            *("--setParameter", "diagnosticDataCollectionEnabled=false"),
            *("--setParameter", "shutdownTimeoutMillisForSignaledShutdown=0"),
            *self.options,
        )

    async def ready(self, address: Address, timeout: float) -> bool:
        """Return whether the node is a primary, or a secondary that knows one.

        A new replica set is initiated here, because no other step runs between a system's launch and its clients.
        """
        try:
            reply = await self.send_probe(address, timeout, self.hello, until=self.welcome)
            if b"\x02setName\0" in reply:
                self._uninitiated = self._uninitiated and ()
            elif self._uninitiated and self._initiator in (None, address):
                self._initiator = address
                listed = [{"_id": index, "host": str(member)} for index, member in enumerate(self._uninitiated)]
                settings = {"electionTimeoutMillis": self.election_timeout_ms, "heartbeatIntervalMillis": 500}
                initiate = request(replSetInitiate={"_id": "rs", "members": listed, "settings": settings})
                await self.send_probe(address, timeout, initiate, until=self.welcome)
        except NodeUnreachable:
            return False
        return _role(reply) == "primary" or (_role(reply) == "replica" and b"\x02primary\0" in reply)

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        reply = await self.send_probe(address, timeout, self.hello, until=self.welcome)
        term = int.from_bytes(reply.partition(b"\x12t\0")[2][:8], "little", signed=True)  # of the last write
        return NodeStatus("", 0, max(term, 0), _role(reply) == "primary", None)

    async def serving(self, address: Address, timeout: float) -> str | None:
        reply = await self.send_probe(address, timeout, request(buildInfo=1), until=self.welcome)
        version = re.search(rb"(?s)\x02version\0.{4}([\w.-]+)", reply)
        return version and f"{self.name} {version[1].decode()}"


def _role(hello: bytes) -> str | None:
    if b"\x08isWritablePrimary\0\x01" in hello:
        return "primary"
    return "replica" if b"\x08secondary\0\x01" in hello else None
