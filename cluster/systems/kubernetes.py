"""The Kubernetes API without a cluster, for leader election on Leases: n1 is etcd, and the other nodes are API servers.

An API server that Fencepost starts has a self-signed certificate and accepts the bearer token `TOKEN`. For any other,
the scenario needs `tls`, and `auth` supplies the token as its password.
"""

from __future__ import annotations

import json
import ssl
from collections.abc import Sequence
from dataclasses import replace

from cluster.systems.base import Address, Feature, Launch, NodeCounts, NodeUnreachable, NodeView
from cluster.systems.etcd import Etcd
from cluster.systems.server import Handshake, Server, ask, shell

TOKEN = "fencepost"
STORAGE_NODE = "n1"

START = f"""
cd "$1"; shift
echo {TOKEN},fencepost,1,system:masters >tokens.csv
exec "$@"
"""
#: The key that the server generates for TLS also serves for service accounts, which it insists on. The last three
#: options turn off what only a cluster needs.
OPTIONS = (
    *("--cert-dir=.", "--token-auth-file=tokens.csv", "--service-account-issuer=fencepost"),
    *("--service-account-key-file=apiserver.key", "--service-account-signing-key-file=apiserver.key"),
    "--service-cluster-ip-range=10.96.0.0/24",
    *("--endpoint-reconciler-type=none", "--enable-priority-and-fairness=false", "--watch-cache=false"),
)


class Kubernetes(Server):
    name = "kubernetes"
    node_counts = NodeCounts(2, 2)
    tells_addresses = True
    features = frozenset({Feature.PORTS})
    ports = ("peer",)
    program = "kube-apiserver"
    helpers = ("etcd",)
    conda_packages = ("kubernetes-server", "etcd")
    default_version = "1.34"
    usual_port = 6443
    schemes = ("https", "https")
    self_signed = True
    #: Both kinds of node answer it: an API server with an error that the request is not TLS.
    hello = Etcd.hello

    def client_nodes(self, nodes: Sequence[str]) -> Sequence[str]:
        return nodes if self.access.tls else nodes[1:] or nodes

    def launch(self, node: NodeView) -> Launch:
        if node.id == STORAGE_NODE:
            storage = Etcd()
            storage.take(self.helper("etcd"))
            return storage.launch(replace(node, peers={}, ports={"peer": replace(node.ports["peer"], peers={})}))
        return shell(
            START,
            *(node.data, self.program, f"--etcd-servers=http://{node.peers[STORAGE_NODE]}", *OPTIONS),
            *(f"--bind-address={node.listen.host}", f"--secure-port={node.listen.port}"),
            f"--advertise-address={(node.advertise or node.listen).host}",
            *self.options,
        )

    async def ready(self, address: Address, timeout: float) -> bool:
        try:
            if await self._is_storage(address, timeout):
                return await Etcd().ready(address, timeout)
            # A new server creates the namespace after it reports ready. A user's token may not be allowed to read it.
            path = "/readyz" if self.access.tls else "/api/v1/namespaces/default"
            return (await self._get(address, timeout, path)).startswith(b"HTTP/1.0 200")
        except NodeUnreachable:
            return False

    async def serving(self, address: Address, timeout: float) -> str | None:
        if await self._is_storage(address, timeout):
            return None
        body = (await self._get(address, timeout, "/version")).partition(b"\r\n\r\n")[2]
        return f"{self.name} {json.loads(body)['gitVersion']}"

    async def _is_storage(self, address: Address, timeout: float) -> bool:
        return self.access.tls is None and b"etcdserver" in await ask(address, timeout, self.hello)

    async def _get(self, address: Address, timeout: float, path: str) -> bytes:
        token = self.access.password if self.access.tls else TOKEN  # never send a real one to an unverified server
        login = f"Authorization: Bearer {token}\r\n" if token else ""
        request = f"GET {path} HTTP/1.0\r\n{login}\r\n".encode()
        if self.access.tls:
            return await self.send_probe(address, timeout, request)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        return await ask(address, timeout, request, tls=Handshake(context, address.host))
