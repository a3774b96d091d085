"""etcd, replicated by Raft. Its lock's fencing token is the revision that created the lock's key."""

from __future__ import annotations

import base64
import json
from collections.abc import Sequence
from typing import Any

from cluster.systems.base import Address, Feature, Launch, NodeCounts, NodeStatus, NodeUnreachable, NodeView
from cluster.systems.server import Server


def request(path: str, **body: str) -> bytes:
    """Return an HTTP request for etcd's JSON gateway."""
    content = json.dumps(body).encode()
    return b"POST %b HTTP/1.0\r\nContent-Length: %d\r\n\r\n%b" % (path.encode(), len(content), content)


class Etcd(Server):
    name = "etcd"
    node_counts = NodeCounts(3)
    tells_addresses = True
    features = frozenset({Feature.PORTS, Feature.DATA, Feature.NO_WALL_CLOCK})
    ports = ("peer",)
    program = "etcd"
    packages = ("etcd-server",)
    conda_packages: Sequence[str] = ("etcd",)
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
