"""Shows a client process the cluster as production would: by its real names and addresses.

Clients run on this machine, and often reach the nodes through proxies that record and disturb their requests. A server
that redirects a client, or tells it the addresses of its peers, knows nothing of either. So each client enters
namespaces of its own (`cluster.libraries.runtime.private_network`), which works for every language:

1. In a mount namespace, /etc/hosts has the services' names.
2. If the client has proxies, a network namespace has the cluster's addresses on its loopback interface. The client
   listens on each of them and hands the sockets to the harness, where its proxies accept their connections. There is
   no other route, so no request can bypass them.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import json
import random
import socket
import subprocess
import sys
import uuid
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from cluster.libraries.runtime import private_network
from cluster.places.base import Directory
from cluster.places.proxies.streams import Closable, Gate, ProxyListener
from cluster.systems.base import Address

TRIAL_BUDGET_S = 60.0


@functools.cache
def unsupported() -> str | None:
    """Return why clients cannot have their own namespaces on this machine, or None if they can."""
    if sys.platform != "linux":
        return "that requires Linux"
    command = [sys.executable, "-I", "-S", private_network.__file__]
    trial = subprocess.run(command, capture_output=True, text=True, timeout=TRIAL_BUDGET_S, check=False)
    if trial.returncode == 0:
        return None
    complaint = trial.stderr.strip().rpartition("\n")[2]
    return f"that requires root or unprivileged user namespaces, which `fencepost doctor` checks ({complaint})"


def _write_hosts(names: Sequence[tuple[str, str]], file: Path) -> Path | None:
    """Write this machine's hosts file with these names and addresses in front, and return it; None without names."""
    if not names:
        return None
    own = ""
    with contextlib.suppress(OSError):
        own = Path("/etc/hosts").read_text(errors="replace")
    # A developer may have pointed the same names at ports that their own project publishes.
    taken = {name.lower() for name, _ in names}
    kept = ([word for word in line.partition("#")[0].split() if word.lower() not in taken] for line in own.splitlines())
    lines = [*(f"{host} {name}" for name, host in names), *(" ".join(one) for one in kept if one[1:])]
    file.write_text("\n".join([*lines, ""]))
    return file


async def open_networks(
    directory: Directory,
    routes: Mapping[str, Mapping[str, Address]],
    outside: Iterable[Address],
    hosts_file: Path,
    proxies: Mapping[Address, ProxyListener] | None = None,
) -> dict[str, ClientNetwork]:
    """Return each client's network. `routes` says, by client, where connections to each label of `directory` go.

    The `outside` servers stay reachable, unobserved. A route to one of the `proxies` needs no second connection.
    """
    names, direct = list(directory.names), {}
    for server in outside:
        with contextlib.suppress(OSError):  # the client then fails to reach it, and says so
            address = Address(await asyncio.to_thread(socket.gethostbyname, server.host), server.port)
            direct[address] = address
            names += [(server.host, address.host)] if server.host not in (address.host, "localhost") else []
    hosts, real = _write_hosts(names, hosts_file), {**directory.nodes, **directory.others}
    return {
        client: ClientNetwork(direct | {real[label]: route for label, route in own.items()}, hosts, proxies or {})
        for client, own in routes.items()
    }


class ClientNetwork:
    """One client's view of the cluster. `routes` maps each real address to where its connections must go."""

    def __init__(
        self, routes: Mapping[Address, Address], hosts: Path | None, proxies: Mapping[Address, ProxyListener]
    ) -> None:
        self._routes = routes if any(real != route for real, route in routes.items()) else {}
        self._hosts = hosts
        self._name = f"\0fencepost-{uuid.uuid4().hex}"
        gate = Gate(random.Random(0))  # never shaped, so nothing is drawn
        self._own = {to: ProxyListener(to, gate, gate) for to in self._routes.values() if to not in proxies}
        self._relays = {real: proxies.get(to) or self._own[to] for real, to in self._routes.items()}
        self._servers: dict[Address, Closable] = {}
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._socket.setblocking(False)
        self._socket.bind(self._name)
        self._socket.listen()
        self._receiving = asyncio.create_task(self._receive(), name="listeners of a client")

    def plan(self) -> str:
        addresses = [(real.host, real.port) for real in self._routes]
        return json.dumps({"hosts": self._hosts and str(self._hosts), "addresses": addresses, "harness": self._name})

    async def _receive(self) -> None:
        """Relay from the listeners of each process that starts, and close those of earlier ones."""
        while True:
            process, _ = await asyncio.get_running_loop().sock_accept(self._socket)
            with process:
                while (listener := await _next_socket(process)) is not None:
                    if (real := Address(*listener.getsockname())) in self._servers:
                        self._servers[real].close()  # its connections stay open
                    self._servers[real] = await self._relays[real].serve(listener)

    async def close(self) -> None:
        self._receiving.cancel()
        await asyncio.wait([self._receiving])
        self._socket.close()
        for server in self._servers.values():
            server.close()
        for relay in self._own.values():
            relay.close()


def environment(network: ClientNetwork | None) -> dict[str, str]:
    """Return the variable that makes a process enter `network`. It is always set, because a fork inherits it."""
    return {private_network.VARIABLE: "" if network is None else network.plan()}


async def _next_socket(process: socket.socket) -> socket.socket | None:
    """Return the next socket that the process sends, or None after the last."""
    loop, readable = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(process, readable.set)
    try:
        await readable.wait()
    finally:
        loop.remove_reader(process)
    _, descriptors, _, _ = socket.recv_fds(process, 1, 1)
    if not descriptors:
        return None
    listener = socket.socket(fileno=descriptors[0])
    listener.set_inheritable(False)
    return listener
