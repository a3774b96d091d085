"""NATS with JetStream, whose key-value buckets can hold locks."""

from __future__ import annotations

import json
from types import MappingProxyType

from cluster.systems.base import Feature, Launch, NodeCounts, NodeView
from cluster.systems.server import Server

ASKS_JETSTREAM = b'CONNECT {"verbose":false}\r\nSUB answer 1\r\nPUB $JS.API.INFO answer 0\r\n\r\n'


class Nats(Server):
    name = "nats"
    #: A key's age is measured from its wall-clock timestamp. JetStream syncs every `sync_interval`, two minutes by
    #: default (https://docs.nats.io/reference/config/jetstream/sync_interval).
    limits = MappingProxyType({"clock": "wall", "fsync": "deferred"})
    node_counts = NodeCounts(3)
    tells_addresses = redirects_clients = True
    features = frozenset({Feature.PORTS, Feature.DATA})
    ports = ("peer",)
    program = "nats-server"
    packages = ("nats-server",)
    usual_port = 4222
    schemes = ("nats", "tls")
    tls_start = "greeting"
    hello = b""
    rejected = b"?\r\n"
    question = ASKS_JETSTREAM
    welcome = b'account_info_response","memory"'
    tells_version = r'"version":"([^"]+)'

    def readiness_request(self) -> bytes | None:
        user, password = self.access.user, self.access.password
        if password is None:
            return self.question
        login = {"user": user, "pass": password} if user else {"auth_token": password}
        return ASKS_JETSTREAM.replace(b'{"verbose":false}', json.dumps({"verbose": False, **login}).encode())

    def launch(self, node: NodeView) -> Launch:
        peer = node.ports["peer"]
        command = ["-a", node.listen.host, "-p", node.listen.port, "-n", node.id, "-js", "-sd", node.data / "nats"]
        if node.peers:
            command += ["--cluster_name", "fencepost", "--cluster", f"nats://{peer.listen}"]
            command += ["--cluster_advertise", peer.advertise or peer.listen]
            command += ["--routes", ",".join(f"nats://{address}" for address in peer.peers.values())]
        return self.command(*command, *self.options)
