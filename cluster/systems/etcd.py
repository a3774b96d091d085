"""etcd, replicated by Raft. Its lock's fencing token is the revision that created the lock's key."""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping, Sequence
from functools import cached_property
from types import MappingProxyType
from typing import Any

from cluster.systems.base import (
    Address,
    Feature,
    Launch,
    NodeCounts,
    NodeStatus,
    NodeUnreachable,
    NodeView,
    ReplicaState,
)
from cluster.systems.server import Server

#: A digest covers this many keys, and the number of the others, so that a large store stays cheap to poll.
DIGEST_KEYS_MAX = 1000
#: As both ends of a range, it selects all keys.
_NUL = base64.b64encode(b"\0").decode()
_KEY_FIELDS = ("key", "value", "lease", "version", "create_revision", "mod_revision")
_UNAUTHENTICATED = 16


def request(path: str, **body: str) -> bytes:
    """Return an HTTP request for etcd's JSON gateway."""
    return _post(path, body)


def _post(path: str, body: Mapping[str, object], token: str = "") -> bytes:
    content = json.dumps(body).encode()
    login = f"Authorization: {token}\r\n" if token else ""
    return f"POST {path} HTTP/1.0\r\n{login}Content-Length: {len(content)}\r\n\r\n".encode() + content


class Etcd(Server):
    name = "etcd"
    limits = MappingProxyType({"on_disconnect": "keeps"})
    node_counts = NodeCounts(3)
    tells_addresses = True
    features = frozenset({Feature.PORTS, Feature.DATA, Feature.NO_WALL_CLOCK})
    ports = ("peer",)
    program = "etcd"
    packages = ("etcd-server",)
    conda_packages: Sequence[str] = ("etcd",)
    default_version: str | None = "3.4"
    usual_port = 2379
    schemes = ("http", "https")
    hello = b"GET /version HTTP/1.0\r\n\r\n"
    #: A read that needs a majority.
    question = request("/v3/kv/range", key=base64.b64encode(b"ready?").decode())
    welcome = b" 200 OK"

    def launch(self, node: NodeView) -> Launch:
        self.require_real_addresses(node)
        peer = node.ports["peer"]
        members = {**peer.peers, node.id: peer.advertise or peer.listen}
        return self.command(
            *("--name", node.id, "--data-dir", node.data / "etcd"),
            *("--listen-client-urls", f"http://{node.listen}"),
            *("--advertise-client-urls", f"http://{node.advertise or node.listen}"),
            *("--listen-peer-urls", f"http://{peer.listen}"),
            *("--initial-advertise-peer-urls", f"http://{members[node.id]}"),
            *("--initial-cluster", ",".join(f"{name}=http://{members[name]}" for name in sorted(members))),
            *self.options,
        )

    def readiness_request(self) -> bytes | None:
        if self.access.password is None:
            return self.question
        # Logging in goes through the log, so it needs a majority too.
        return request("/v3/auth/authenticate", name=self.access.user or "root", password=self.access.password)

    async def serving(self, address: Address, timeout: float) -> str | None:
        says = json.loads((await self.send_probe(address, timeout, self.hello)).partition(b"\r\n\r\n")[2])
        return f"{self.name} {says['etcdserver']}"

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        answer = await self.send_probe(address, timeout, request("/v3/maintenance/status"))
        try:
            says: dict[str, Any] = json.loads(answer.partition(b"\r\n\r\n")[2])
            leads = says["header"]["member_id"] == says.get("leader")
            term = int(says["raftTerm"])
        except (ValueError, KeyError) as problem:
            raise NodeUnreachable(f"{address} returned an invalid status: {answer[:200]!r}") from problem
        return NodeStatus("", 0, term, leads, None)

    async def replica_state(self, address: Address, timeout: float) -> ReplicaState:
        return await self.replica_state_at(address, 0, timeout)

    async def replica_state_at(self, address: Address, position: int, timeout: float) -> ReplicaState:
        """Return a digest of the member's own keys at a revision; 0 is its latest.

        etcd's HashKV would not do: it reads the whole history, and depends on compactions and on the release.
        """
        query = {"key": _NUL, "range_end": _NUL, "serializable": True, "revision": position, "limit": DIGEST_KEYS_MAX}
        token = await self._token(address, timeout)
        says = await self._call(address, timeout, _post("/v3/kv/range", query, token))
        keys = [[key.get(field) for field in _KEY_FIELDS] for key in says.get("kvs", ())]
        state = json.dumps([says.get("count"), keys]).encode()
        return ReplicaState.of(position or int(says["header"]["revision"]), state, says["header"]["cluster_id"])

    @cached_property
    def _tokens(self) -> dict[Address, str]:
        """The members' login tokens. They are kept, because a login hashes the password and writes to the log."""
        return {}

    async def _token(self, address: Address, timeout: float) -> str:
        if self.access.password is not None and address not in self._tokens:
            self._tokens[address] = (await self._call(address, timeout, self.readiness_request()))["token"]
        return self._tokens.get(address, "")

    async def _call(self, address: Address, timeout: float, question: bytes | None) -> dict[str, Any]:
        """Return the gateway's reply. Raises NodeUnreachable, also for an error."""
        answer = await self.send_probe(address, timeout, question)
        try:
            says: dict[str, Any] = json.loads(answer.partition(b"\r\n\r\n")[2])
        except ValueError as problem:
            raise NodeUnreachable(f"{address} did not reply with JSON") from problem
        if says.get("code") == _UNAUTHENTICATED:
            self._tokens.pop(address, None)
        if "header" not in says:
            raise NodeUnreachable(f"{address} replied: {says.get('message')}")
        return says
