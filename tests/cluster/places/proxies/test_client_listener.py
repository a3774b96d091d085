import errno
import socket

from cluster.address import LOOPBACK, Address
from cluster.places.base import Link
from cluster.places.proxies.links import Links
from tests.patience import PATIENCE_S


async def test_a_partitioned_client_cannot_connect_until_it_is_healed():
    def connect(address, timeout_s):
        with socket.socket() as client:
            client.settimeout(timeout_s)
            return client.connect_ex((address.host, address.port))

    with socket.create_server((LOOPBACK, 0)) as node:
        links = Links({"n1": Address(*node.getsockname())}, doors=True)
        await links.open()
        await links.add_source("client-0")
        proxies = links.client_proxy("n1"), links.peers("client-0")["n1"]
        links.cut_clients(["n1"])
        links.set_cuts([Link("client-0", "n1")])
        assert [connect(proxy, 0.02) for proxy in proxies] == [errno.EAGAIN] * 2
        links.cut_clients([])
        links.set_cuts([])
        assert [connect(proxy, PATIENCE_S) for proxy in proxies] == [0, 0]
        links.close()
