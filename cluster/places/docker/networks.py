"""A run's Docker networks, and the agent containers that own each node's network namespace.

Nodes talk over an internal network. Docker publishes no ports of such a network, so a second one, without masquerading
or traffic between containers, publishes ports on loopback. Clients use the containers' own addresses where this machine
reaches them: Docker's port proxy accepts connections even for a dead node, so a refusal would look like a lost reply.
"""

from __future__ import annotations

import asyncio
import ipaddress
import socket
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from docker.models.containers import Container
from docker.models.networks import Network
from docker.types import IPAMConfig, IPAMPool
from docker.utils import version_lt

from cluster.concurrency import all_of
from cluster.errors import PlaceError
from cluster.places.agents.agent_client import Agents
from cluster.places.agents.network_agent import AGENT_PORT, PORT_VARIABLE, SECRET_VARIABLE
from cluster.places.agents.packet_filter import PROMPT_SYSCTLS
from cluster.places.base import LOOPBACK
from cluster.places.docker.container_settings import Containers, describe_state
from cluster.places.docker.engine import AGENT_ROLE
from cluster.probe_pauses import pause_s
from cluster.systems.base import Address

AGENT_MEMORY = "96m"
AGENT_PROCESSES_MAX = 64

#: An agent starts in a second, or in more than twenty on a busy machine.
AGENT_BUDGET_S = 90.0
#: A request to the engine costs far more than a refused connection, and only notices an agent that has exited.
INSPECT_INTERVAL_S = 1.0
#: If there is a route, the kernel answers at once.
DIRECT_BUDGET_S = 1.0

LOG_TAIL_LINES = 15


@dataclass(frozen=True, slots=True)
class Endpoint:
    """A node's network identity: client port, DNS names, fixed address if any, and container options."""

    port: int
    aliases: Sequence[str]
    address: str | None
    options: Mapping[str, Any]
    mac_address: str | None = None

    def settings(self, api_version: str) -> tuple[dict[str, Any], dict[str, Any]]:
        """Return the SDK's arguments for the container, and for its attachment to the nodes' network."""
        container = {**self.options, "sysctls": PROMPT_SYSCTLS | self.options.get("sysctls", {})}
        attachment: dict[str, Any] = {"aliases": list(self.aliases), "ipv4_address": self.address}
        if self.mac_address is not None:
            # API 1.44 moved it. Older engines ignore the new field, and Engine 29 rejects the old one.
            (container if version_lt(api_version, "1.44") else attachment)["mac_address"] = self.mac_address
        return container, attachment


@dataclass(frozen=True, slots=True)
class NodeNetwork:
    """A node's agent container and addresses.

    Other nodes use `inner` for the node's main port, and `ports` for its other ports. This machine uses `published`.
    """

    container: Container
    inner: Address
    published: Address
    control: Address  # of the agent itself
    ports: Mapping[str, Address]


@dataclass(frozen=True, slots=True)
class Networks:
    """A run's Docker networks.

    `direct` means that this machine reaches the containers' own addresses; its packets then come from `gateway`.
    """

    by_node: Mapping[str, NodeNetwork]
    direct: bool
    gateway: str
    name: str


async def lay_out(
    containers: Containers,
    agents: Agents,
    endpoints: Mapping[str, Endpoint],
    ports: Mapping[str, int],
    agent_arguments: Sequence[str] = (),
    *,
    pool: Mapping[str, Any] | None = None,
    always_publish: bool = True,
) -> Networks:
    """Create a run's Docker networks, start each node's agent container and wait for it. Raises PlaceError.

    `pool` is the address pool of the nodes' internal network, in Compose's format. A second network publishes ports.
    With `always_publish=False`, it is created only if this machine cannot reach the containers directly: a server that
    detects its own address could pick the one on the wrong network.
    """
    ipam = pool and IPAMConfig(pool_configs=[IPAMPool(pool["subnet"], pool.get("ip_range"), pool.get("gateway"))])
    inner, outer = await _create_network(containers, "nodes", internal=True, ipam=ipam), None
    if always_publish or not _is_here(inner):
        options = {f"com.docker.network.bridge.enable_{name}": "false" for name in ("icc", "ip_masquerade")}
        outer = await _create_network(containers, "clients", options=options)

    def start_agent(node: str, endpoint: Endpoint) -> NodeNetwork:
        client, served = containers.engine.client, (endpoint.port, AGENT_PORT)
        own, identity = endpoint.settings(client.api.api_version)
        attachment: dict[str, Any]
        if outer is None:
            config = {inner.name: client.api.create_endpoint_config(**identity)}
            attachment = {"network": inner.name, "networking_config": config}
        else:  # with port 0, the engine chooses a free one
            attachment = {"network": outer.name, "ports": {f"{port}/tcp": (LOOPBACK, 0) for port in served}}
        container = client.containers.create(
            **containers.common(node, AGENT_ROLE),
            **own,
            **attachment,
            command=["python3", "-m", "cluster.places.agents.network_agent", *agent_arguments],
            environment={SECRET_VARIABLE: agents.secret, PORT_VARIABLE: str(endpoint.port)},
            cap_add=["NET_ADMIN", "NET_RAW"],  # iptables-legacy talks to the kernel through a raw socket
            mem_limit=AGENT_MEMORY,
            pids_limit=AGENT_PROCESSES_MAX,
        )
        if outer is not None:
            inner.connect(container, **identity)
        container.start()
        container.reload()
        settings = container.attrs["NetworkSettings"]
        host = settings["Networks"][inner.name]["IPAddress"]
        if not host:
            raise PlaceError(f"the agent of {node} exited: {container.logs(tail=LOG_TAIL_LINES).decode()}")
        published, control = (
            Address(LOOPBACK, int(settings["Ports"][f"{port}/tcp"][0]["HostPort"])) if outer else Address(host, port)
            for port in served
        )
        others = {name: Address(host, number) for name, number in ports.items()}
        return NodeNetwork(container, Address(host, endpoint.port), published, control, others)

    started: dict[str, NodeNetwork] = {}
    for fixed in (True, False):  # the engine might otherwise give away an address that another endpoint names
        names = [node for node, endpoint in endpoints.items() if bool(endpoint.address) is fixed]
        agents_started = await all_of(
            containers.engine.call(f"the network of {node} could not be created", start_agent, node, endpoints[node])
            for node in names
        )
        started |= zip(names, agents_started, strict=True)
    by_node = {node: started[node] for node in endpoints}
    for node, network in by_node.items():
        agents.add(node, network.control, network.inner, network.ports)
    await all_of(_await_agent(containers, agents, node, network.container) for node, network in by_node.items())
    await containers.engine.call("the network could not be inspected", inner.reload)
    direct = outer is None or (_is_here(inner) and await _reachable(one.inner.host for one in by_node.values()))
    return Networks(by_node, direct, _gateway(inner.attrs["IPAM"]["Config"][0]), str(inner.name))


def _gateway(pool: Mapping[str, str]) -> str:
    """Return the gateway of an address pool, or its subnet's first host address if Docker reports none.

    Docker may report none for a subnet that the user configured.
    """
    return pool.get("Gateway") or str(ipaddress.ip_network(pool["Subnet"])[1])


async def _create_network(containers: Containers, use: str, **options: Any) -> Network:
    create = containers.engine.client.networks.create
    failure = f"the network for {use} could not be created"
    return await containers.engine.call(
        failure, create, containers.name(use), "bridge", labels=containers.labels(), **options
    )


async def _await_agent(containers: Containers, agents: Agents, node: str, container: Container) -> None:
    began = inspected = time.monotonic()
    while True:
        try:
            await agents.check(node)
        except PlaceError as problem:
            await asyncio.sleep(pause_s(time.monotonic() - began))
            if time.monotonic() - inspected < INSPECT_INTERVAL_S:
                continue
            state, inspected = await containers.inspect(container), time.monotonic()
            if not state["Running"] or time.monotonic() - began > AGENT_BUDGET_S:
                log = await containers.engine.call("cannot read an agent's log", container.logs, tail=LOG_TAIL_LINES)
                raise PlaceError(f"the agent of {node} {describe_state(state)}: {problem}; {log.decode()}") from problem
        else:
            return


def _is_here(network: Network) -> bool:
    """Return whether the network's bridge is an interface of this machine.

    With a rootless engine or Docker Desktop it is not, and the containers' addresses would lead to unrelated hosts.
    """
    return f"br-{str(network.id)[:12]}" in (name for _, name in socket.if_nameindex())


async def _reachable(hosts: Iterable[str]) -> bool:
    """Return whether this machine reaches the containers' own addresses."""
    try:
        async with asyncio.timeout(DIRECT_BUDGET_S):
            for host in hosts:
                _, writer = await asyncio.open_connection(host, AGENT_PORT)
                writer.close()
    except OSError:
        return False
    return True
