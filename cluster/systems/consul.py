"""Consul servers, replicated by Raft. A lock is a key that a session has acquired."""

from __future__ import annotations

import json
from dataclasses import replace
from types import MappingProxyType

from cluster.systems.base import Address, Feature, Launch, NodeCounts, NodeStatus, NodeUnreachable, NodeView
from cluster.systems.server import Server, hangs_up, members, shell

START = 'printf %s "$2" >"$1"; shift 2; exec "$@"'


class Consul(Server):
    name = program = "consul"
    #: A session may outlive its TTL by as much again.
    limits = MappingProxyType({"expiry_factor": 2})
    node_counts = NodeCounts(3)
    tells_addresses = True
    features = frozenset({Feature.PORTS, Feature.DATA, Feature.NO_WALL_CLOCK})
    ports = ("peer", "gossip")
    conda_packages = ("consul",)
    default_version = "1.7"
    usual_port = 8500
    schemes = ("http", "https")
    hello = b"GET /v1/status/leader HTTP/1.0\r\n\r\n"
    #: A read that needs a majority. Sessions can be created only after the leader has registered this check.
    readiness_path = "/v1/health/state/passing?consistent"
    welcome = b"serfHealth"

    def launch(self, node: NodeView) -> Launch:
        self.require_real_addresses(node)
        gossip = members(node, "gossip")
        own = gossip.pop(node.id)
        ports = {"http": node.listen.port, "server": node.ports["peer"].listen.port, "serf_lan": own.port}
        config = {
            "disable_update_check": True,
            "server": True,
            "node_name": node.id,
            "data_dir": str(node.data / "consul"),
            "bind_addr": node.listen.host,
            "client_addr": node.listen.host,
            "advertise_addr": own.host,
            "ports": {**ports, "dns": -1, "serf_wan": -1, "grpc": -1},
            "bootstrap_expect": len(gossip) + 1,
            "retry_join": [str(peer) for peer in gossip.values()],
            "retry_interval": "1s",
            "connect": {"enabled": False},
            "performance": {"raft_multiplier": 1},  # the timing that Consul recommends for production
            "session_ttl_min": "1s",
        }
        file = node.data / "consul.json"
        command = shell(START, file, json.dumps(config), self.program, "agent", "-config-file", file, *self.options)
        return replace(command, env={"CHECKPOINT_DISABLE": "1"})

    def readiness_request(self) -> bytes:
        return self._get(self.readiness_path)

    def _get(self, path: str) -> bytes:
        """Return an HTTP GET request for `path`. The scenario's password, if any, is sent as the ACL token."""
        token = f"X-Consul-Token: {self.access.password}\r\n" if self.access.password else ""
        return f"GET {path} HTTP/1.0\r\n{token}\r\n".encode()

    async def serving(self, address: Address, timeout: float) -> str | None:
        return f"{self.name} {(await self._describe(address, timeout))[0]}"

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        _, term, state = await self._describe(address, timeout)
        return NodeStatus("", 0, term, state == "Leader", None)

    async def _describe(self, address: Address, timeout: float) -> tuple[str, int, str]:
        """Return the node's version, Raft term and Raft state. A client agent has no Raft state."""
        reply = await self.send_probe(address, timeout, self._get("/v1/agent/self"))
        try:
            agent = json.loads(reply.partition(b"\r\n\r\n")[2])
            raft = agent["Stats"].get("raft", {})
            return agent["Config"]["Version"], int(raft.get("term", 0)), raft.get("state", "")
        except (ValueError, KeyError) as problem:
            raise NodeUnreachable(f"{address} returned an invalid status: {reply[:200]!r}") from problem

    async def probe_port(self, port: str, address: Address, timeout: float) -> bool:
        return await hangs_up(address, timeout, b"\x7f")  # an unknown message type on both ports
