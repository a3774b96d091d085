"""Redis: one server; several that know nothing of each other; a primary with replicas, watched by sentinels.

Redis has no lock of its own, but commands that client libraries make locks of.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.systems.base import Address, Feature, Launch, NodeCounts, NodeStatus, NodeUnreachable, NodeView
from cluster.systems.server import Server, ask, shell

#: PONG marks the end, because a sentinel has no QUIT.
_INFO = b"INFO\r\nPING\r\n"


class Redis(Server):
    """Each write is on the disk before it is answered, so a server that was killed has all of its locks when it is
    back. A subclass with other `options` does as Redis does by default, or as yours does."""

    name = "redis"
    node_counts = NodeCounts(1, 1, 1)
    features = frozenset({Feature.DATA})
    program = "redis-server"
    packages: Sequence[str] = ("redis-server",)
    conda_packages: Sequence[str] = ("redis-server",)
    usual_port = 6379
    schemes = ("redis", "rediss")
    hello = b"PING\r\n"
    welcome = b"+PONG"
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

    async def read_info(self, address: Address, timeout: float) -> dict[str, str]:
        """Return the fields of INFO. Raises NodeUnreachable."""
        return _fields(address, await self.send_probe(address, timeout, self._login() + _INFO, until=b"+PONG"))

    async def serving(self, address: Address, timeout: float) -> str | None:
        return f"{self.name} {(await self.read_info(address, timeout)).get('redis_version')}"

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        says = await self.read_info(address, timeout)
        wall_ns = int(says["server_time_usec"]) * 1000 if "server_time_usec" in says else None
        return NodeStatus(
            "", int(says["run_id"], 16), term=0, leads=False, leader=None, wall_ns=wall_ns, role=role(says)
        )


class RedisIndependent(Redis):
    """Several servers, of which a client needs a majority: Redlock."""

    name = "redis-independent"
    node_counts = NodeCounts(5, 3)


class RedisSentinel(Redis):
    """n1 is the first primary, then come its replicas, then sentinels: an odd number, half of the nodes or one more.
    Clients ask the sentinels for the primary, which is called `main`."""

    name = "redis-sentinel"
    node_counts = NodeCounts(5, 3)
    roles = ("primary", "replica", "sentinel")
    tells_addresses = True
    #: How long a server is silent before a sentinel takes it for dead, and what a failover may take, in ms.
    down_after_ms = 1_000
    failover_timeout_ms = 5_000

    def client_nodes(self, nodes: Sequence[str]) -> Sequence[str]:
        half = -(-len(nodes) // 2)
        return nodes[-(half if half % 2 else half - 1) :]

    def launch(self, node: NodeView) -> Launch:
        self.require_real_addresses(node)
        nodes = sorted([node.id, *node.peers], key=lambda name: (len(name), name))
        sentinels, own = self.client_nodes(nodes), node.advertise or node.listen
        if node.id not in sentinels:
            first = node.peers.get("n1")
            follows = [] if first is None else ["--replicaof", first.host, first.port]
            command = super().launch(node)
            told = ["--replica-announce-ip", own.host, "--replica-announce-port", own.port]
            return Launch([*command.argv, *map(str, [*told, *follows])])
        first = node.peers["n1"]
        config = f"""\
port {node.listen.port}
bind {node.listen.host}
protected-mode no
dir {node.data}
sentinel announce-ip {own.host}
sentinel announce-port {own.port}
sentinel monitor main {first.host} {first.port} {len(sentinels) // 2 + 1}
sentinel down-after-milliseconds main {self.down_after_ms}
sentinel failover-timeout main {self.failover_timeout_ms}
"""
        # From then on the sentinel keeps there what it knows.
        keep = 'if ! [ -e "$1" ]; then printf %s "$2" >"$1.new"; mv "$1.new" "$1"; fi; exec "$3" "$1" --sentinel'
        return shell(keep, node.data / "sentinel.conf", config, self.program)

    async def ready(self, address: Address, timeout: float) -> bool:
        """A replica has all that its primary has, and a sentinel knows of a primary that is well."""
        try:
            says = await self.read_info(address, timeout)
        except NodeUnreachable:
            return False
        wanted = {"replica": ("master_link_status", "up"), "sentinel": ("master0", "status=ok")}
        field, value = wanted.get(role(says), ("loading", "0"))
        return value in says.get(field, "")


def role(says: dict[str, str]) -> str:
    if says.get("redis_mode") == "sentinel":
        return "sentinel"
    return "primary" if says.get("role") == "master" else "replica"


async def info(address: Address, timeout: float) -> dict[str, str]:
    """Return the fields of INFO, from a server without password or TLS. Raises NodeUnreachable."""
    return _fields(address, await ask(address, timeout, _INFO, until=b"+PONG"))


def _fields(address: Address, answer: bytes) -> dict[str, str]:
    lines = (line.partition(":") for line in answer.decode(errors="replace").splitlines())
    says = {name: value for name, colon, value in lines if colon}
    if "run_id" not in says:
        raise NodeUnreachable(f"{address} doesn't say what it is: {answer[:200]!r}")
    return says
