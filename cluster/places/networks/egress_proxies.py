"""Lets namespaced hosts reach listed external servers at their real addresses.

A host's network has no route out (see `virtual_hosts`). Each host therefore gets the servers' addresses on its
loopback, where a proxy listens. The proxy's outgoing sockets come from a thread that stayed in the machine's network
namespace.
"""

from __future__ import annotations

import asyncio
import ipaddress
import random
import socket
from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from cluster.errors import PlaceError
from cluster.places.agents.network_agent import AgentError, run_step
from cluster.places.agents.packet_filter import Step
from cluster.places.networks.virtual_hosts import NETWORK, PREFIX, Host
from cluster.places.proxies.streams import Gate, ProxyListener
from cluster.systems.base import Address

_OURS = ipaddress.ip_network((NETWORK.format(0, 0), PREFIX))


class EgressProxies:
    """Proxies through which hosts in network namespaces reach the external `servers`. Raises PlaceError.

    Create this before the hosts, while the calling thread is still in the machine's own network namespace.
    """

    def __init__(self, servers: Collection[Address]) -> None:
        self._found = {server: _look_up(server) for server in servers}
        self._home = ThreadPoolExecutor(1, thread_name_prefix="outside")
        if servers:
            self._home.submit(int).result()  # start the thread now, in this namespace
        self._ways: list[ProxyListener] = []

    @property
    def names(self) -> Mapping[str, str]:
        """The IP address of each external server that was given by host name."""
        return {server.host: found.host for server, found in self._found.items() if server.host != found.host}

    async def expose_to(self, host: Host) -> None:
        """Make the servers reachable from `host`."""
        for server, found in self._found.items():
            address = ipaddress.ip_address(found.host)
            family = socket.AF_INET6 if address.version == 6 else socket.AF_INET
            try:
                if not address.is_loopback:
                    own = ("ip", "addr", "replace", f"{address}/{address.max_prefixlen}", "dev", "lo")
                    await run_step(Step(("nsenter", f"--net={host.network}", *own)))
                listener = await host.socket(family, socket.SOCK_STREAM)
                listener.bind((found.host, found.port))
                whole = Gate(random.Random(0)), Gate(random.Random(0))
                way = ProxyListener(found, *whole, partial(self._socket, family))
                await way.open(listener)
            except (AgentError, OSError) as problem:
                raise PlaceError(f"cannot route from {host.name} to {server}: {problem}") from problem
            self._ways.append(way)

    async def _socket(self, family: int) -> socket.socket:
        return await asyncio.get_running_loop().run_in_executor(self._home, socket.socket, family, socket.SOCK_STREAM)

    def close(self) -> None:
        for way in self._ways:
            way.close()
        self._home.shutdown(wait=False)


def _look_up(server: Address) -> Address:
    try:
        ways = socket.getaddrinfo(server.host, server.port, type=socket.SOCK_STREAM)
        found = min(ways, key=lambda way: way[0] is not socket.AF_INET)[4][0]
    except OSError as problem:
        raise PlaceError(f"cannot resolve {server.host}: {problem}") from problem
    if ipaddress.ip_address(found) in _OURS:
        raise PlaceError(f"the external server {server} is within {_OURS}, which is reserved for the run's own hosts")
    return Address(str(found), server.port)
