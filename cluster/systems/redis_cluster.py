"""Redis Cluster: three primaries share the key space and replicate asynchronously. Needs Redis 7.0 or later."""

from __future__ import annotations

from cluster.systems.base import Address, Feature, Launch, NodeCounts, NodeUnreachable, NodeView
from cluster.systems.redis import Redis, role
from cluster.systems.server import hangs_up, members, shell

SLOTS = ("0-5460", "5461-10922", "10923-16383")
#: Every node starts with the whole topology, so no client has to create the cluster. Redis maintains the file later.
START = '[ -e "$1" ] || { printf %s "$2" >"$1.new"; mv "$1.new" "$1"; }; shift 2; exec "$@"'


class RedisCluster(Redis):
    """A Redis Cluster in which n1 to n3 start as primaries. Further nodes become their replicas, round-robin."""

    name = "redis-cluster"
    oldest_version = "7.0"
    node_counts = NodeCounts(6, 3)
    roles = ("primary", "replica")
    shards = (("n1", "n4"), ("n2", "n5"), ("n3", "n6"))
    tells_addresses = redirects_clients = True
    features = frozenset({Feature.PORTS, Feature.DATA})
    ports = ("bus",)
    node_timeout_ms = 2_000

    def launch(self, node: NodeView) -> Launch:
        self.require_real_addresses(node)
        addresses, buses = members(node), members(node, "bus")
        topology = ""
        for index, (name, address) in enumerate(addresses.items()):
            shard = index % len(SLOTS)
            kind, slots = ("master -", f" {SLOTS[shard]}") if index == shard else (f"slave {shard + 1:040}", "")
            flags = "myself," * (name == node.id) + kind
            topology += f"{index + 1:040} {address}@{buses[name].port} {flags} 0 0 {shard + 1} connected{slots}\n"
        topology += f"vars currentEpoch {len(SLOTS)} lastVoteEpoch 0\n"
        return shell(
            START,
            node.data / "nodes.conf",
            topology,
            *super().launch(node).argv,
            *("--cluster-enabled", "yes", "--cluster-node-timeout", self.node_timeout_ms),
            *("--cluster-port", buses[node.id].port, "--cluster-announce-ip", addresses[node.id].host),
            *("--repl-diskless-sync-delay", 0),
        )

    async def ready(self, address: Address, timeout: float) -> bool:
        """Return whether the node is ready: all slots must be served, and a replica must be synchronized."""
        try:
            says = await self.read_info(address, timeout, first=b"CLUSTER INFO\r\n")
        except NodeUnreachable:
            return False
        return says.get("cluster_state") == "ok" and (role(says) == "primary" or says["master_link_status"] == "up")

    async def probe_port(self, port: str, address: Address, timeout: float) -> bool:
        return await hangs_up(address, timeout, bytes(16))
