"""Redis as a single server, as independent servers, and as a primary with replicas and sentinels.

Redis has no lock of its own. Client libraries build locks from its commands.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import MappingProxyType

from cluster.systems.base import Address, Feature, Launch, NodeCounts, NodeStatus, NodeUnreachable, NodeView
from cluster.systems.server import Server, ask, members, shell

#: PONG marks the end, because a sentinel has no QUIT.
_INFO = b"INFO\r\nPING\r\n"


class Redis(Server):
    """A single Redis server that syncs each write before it replies, so that locks survive a kill.

    Override `options` for Redis's defaults or your own configuration.
    """

    name = "redis"
    #: Replication is asynchronous, and keys expire by the wall clock. By default, writes are synced later.
    limits = MappingProxyType({"survives": ("restart",), "clock": "wall", "fsync": "deferred"})
    node_counts = NodeCounts(1, 1, 1)
    features = frozenset({Feature.DATA})
    program = "redis-server"
    packages: Sequence[str] = ("redis-server",)
    conda_packages: Sequence[str] = ("redis-server",)
    default_version: str | None = "8.8"
    usual_port = 6379
    schemes = ("redis", "rediss")
    hello = b"PING\r\n"
    welcome = b"+PONG"
    reports_leader = False
    options: Sequence[str] = ("--save", "", "--appendonly", "yes", "--appendfsync", "always")

    def launch(self, node: NodeView) -> Launch:
        where = ["--bind", node.listen.host, "--port", node.listen.port, "--dir", node.data]
        return self.command(*where, "--protected-mode", "no", *self.options)

    def readiness_request(self) -> bytes:
        return self._login() + b"PING\r\n"

    def _login(self) -> bytes:
        if self.access.password is None:
            return b""
        words = [word.encode() for word in ("AUTH", self.access.user, self.access.password) if word]
        return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)

    async def read_info(self, address: Address, timeout: float, *, first: bytes = b"") -> dict[str, str]:
        """Return the fields of the server's replies to the command `first` and to INFO. Raises NodeUnreachable."""
        return _fields(address, await self.send_probe(address, timeout, self._login() + first + _INFO, until=b"+PONG"))

    async def serving(self, address: Address, timeout: float) -> str | None:
        says = await self.read_info(address, timeout)
        if "valkey_version" in says:  # its redis_version is fixed for compatibility
            return f"valkey {says['valkey_version']}"
        return f"{self.name} {says.get('redis_version')}"

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        says = await self.read_info(address, timeout)
        wall_ns = int(says["server_time_usec"]) * 1000 if "server_time_usec" in says else None
        return NodeStatus(
            "", int(says["run_id"], 16), term=0, leads=False, leader=None, wall_ns=wall_ns, role=role(says)
        )


class RedisIndependent(Redis):
    """Independent servers for Redlock, whose clients need a majority."""

    name = "redis-independent"
    #: Redlock tolerates the loss of a minority, but assumes that clocks do not jump.
    limits = MappingProxyType({"survives": ("restart", "minority"), "clock": "wall", "fsync": "deferred"})
    node_counts = NodeCounts(5, 3)
    #: No server ever takes over from another.
    fails_over = False


class RedisSentinel(Redis):
    """A Redis primary with replicas, monitored by Sentinel.

    n1 starts as the primary. The next nodes are its replicas, and the last are the sentinels: an odd number, about half
    of the nodes. Clients ask the sentinels for the primary `main`.
    """

    name = "redis-sentinel"
    node_counts = NodeCounts(5, 3)
    roles = ("primary", "replica", "sentinel")
    tells_addresses = redirects_clients = True
    #: Sentinel's down-after-milliseconds and failover-timeout.
    down_after_ms = 1_000
    failover_timeout_ms = 5_000
    #: What each sentinel must know of, if this run launched the nodes.
    _expected: Mapping[str, int] = MappingProxyType({})

    def client_nodes(self, nodes: Sequence[str]) -> Sequence[str]:
        if named := [node for node in nodes if "sentinel" in node.lower()]:  # services of a Compose project
            return named
        half = -(-len(nodes) // 2)
        return nodes[-(half if half % 2 else half - 1) :]

    def launch(self, node: NodeView) -> Launch:
        self.require_real_addresses(node)
        nodes = members(node)
        sentinels, own = self.client_nodes(list(nodes)), nodes[node.id]
        replicas = [address for name, address in nodes.items() if name not in ("n1", *sentinels)]
        self._expected = {"slaves": len(replicas), "sentinels": len(sentinels)}
        if node.id not in sentinels:
            first = node.peers.get("n1")
            follows = [] if first is None else ["--replicaof", first.host, first.port]
            announce = ["--replica-announce-ip", own.host, "--replica-announce-port", own.port]
            options = [*announce, "--repl-diskless-sync-delay", 0, *follows]
            return Launch([*super().launch(node).argv, *map(str, options)])
        first = node.peers["n1"]
        config = f"""\
port {node.listen.port}
bind {node.listen.host}
protected-mode no
dir {_quoted(node.data)}
sentinel announce-ip {own.host}
sentinel announce-port {own.port}
sentinel monitor main {first.host} {first.port} {len(sentinels) // 2 + 1}
sentinel down-after-milliseconds main {self.down_after_ms}
sentinel failover-timeout main {self.failover_timeout_ms}
"""
        # Otherwise a sentinel learns of replicas only from the primary, which it asks every 10 s.
        config += "".join(f"sentinel known-replica main {replica.host} {replica.port}\n" for replica in replicas)
        # The sentinel rewrites this file with its state, so a restart must keep it.
        keep = 'if ! [ -e "$1" ]; then printf %s "$2" >"$1.new"; mv "$1.new" "$1"; fi; exec "$3" "$1" --sentinel'
        return shell(keep, node.data / "sentinel.conf", config, self.program)

    async def ready(self, address: Address, timeout: float) -> bool:
        """Return whether the node is ready: it must replicate, or as a sentinel be able to fail over."""
        try:
            says = await self.read_info(address, timeout)
        except NodeUnreachable:
            return False
        if role(says) == "sentinel":
            primary = dict(re.findall(r"(\w+)=([^,]*)", says.get("master0", "")))
            knows_all = all(int(primary.get(kind, 0)) >= count for kind, count in self._expected.items())
            return primary.get("status") == "ok" and knows_all
        if role(says) == "replica":
            return says.get("master_link_status") == "up"
        # After a partition, the former primary serves its old data until a sentinel demotes it.
        return says.get("loading") == "0" and int(says.get("connected_slaves", 0)) >= self._expected.get("slaves", 0)


def _quoted(path: Path) -> str:
    """Return a path as a string of Redis's configuration syntax."""
    return '"' + re.sub(r'["\\\n]', lambda found: f"\\x{ord(found[0]):02x}", str(path)) + '"'


def role(says: dict[str, str]) -> str:
    if "sentinel" in (says.get("redis_mode"), says.get("server_mode")):
        return "sentinel"
    return "primary" if says.get("role") == "master" else "replica"


async def info(address: Address, timeout: float) -> dict[str, str]:
    """Return the fields of INFO, from a server without password or TLS. Raises NodeUnreachable."""
    return _fields(address, await ask(address, timeout, _INFO, until=b"+PONG"))


def _fields(address: Address, answer: bytes) -> dict[str, str]:
    lines = (line.partition(":") for line in answer.decode(errors="replace").splitlines())
    says = {name: value for name, colon, value in lines if colon}
    if "run_id" not in says:
        raise NodeUnreachable(f"{address} gave no valid INFO reply: {answer[:200]!r}")
    return says
