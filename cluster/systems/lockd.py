"""Fencepost's own lock service, `lockd`, and its deliberately broken variants."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Mapping
from importlib import metadata
from pathlib import Path
from types import MappingProxyType
from typing import Any
from weakref import WeakKeyDictionary

from cluster.address import is_loopback
from cluster.node import client as node_client
from cluster.node.core import Core
from cluster.node.storage import LOG_NAME, Storage
from cluster.systems.base import (
    Address,
    Feature,
    Launch,
    LockClient,
    Member,
    NodeStatus,
    NodeUnreachable,
    NodeView,
    Outcome,
    ReplicaState,
)

#: Any key works: readiness only requires that a linearizable read completes.
READY_KEY = "fencepost-ready"

#: One secret per run, keyed by the run's event loop. Systems that wrap lockd may launch its nodes through one
#: `Lockd` and ask them through another.
_SECRETS: WeakKeyDictionary[asyncio.AbstractEventLoop, str] = WeakKeyDictionary()


def _secret_of_the_run() -> str:
    drawn = secrets.token_hex(16)
    try:
        return _SECRETS.setdefault(asyncio.get_running_loop(), drawn)
    except RuntimeError:  # there is no run
        return drawn


class Lockd:
    """The system definition for `lockd`, or for the broken variant named `mutant`.

    Raises ValueError if it is unknown.
    """

    tokens_span_keys = True
    promises = MappingProxyType({"tokens": "all-keys", "survives": ["restart", "failover", "minority"], "fair": True})
    features = frozenset(Feature) - {Feature.PORTS, Feature.DATA}  # it simulates its own disk faults
    data_files = (LOG_NAME,)
    source_folder = Path(__file__).parents[1] / "node"
    #: The image that the nodes run in Docker, instead of one with this installation's code.
    wanted: str | None = None

    def __init__(self, mutant: str | None = None) -> None:
        self.mutant = mutant
        #: Set if other machines can reach the nodes or links corrupt messages.
        self._secret: str | None = None
        #: Whether nodes were launched without a secret.
        self._insecure = False
        self.snapshot_every: int | None = None
        #: What a simulation runs instead of a process.
        self.core_type: type[Core] = Core
        self.storage_type: type[Storage] = Storage
        #: The workload's client class. The harness's probes always use the unmutated client.
        self.client_type = node_client.Client
        self.name = "lockd" if mutant is None else f"lockd ({mutant})"
        if mutant is not None:
            from cluster import mutants  # only runs on a mutant load the mutants

            if mutant not in mutants.names():
                raise ValueError(f"unknown mutant {mutant!r}: expected one of {', '.join(mutants.names())}")
            _, self.core_type, self.storage_type, self.client_type = mutants.MUTANTS[mutant]

    def launch(self, node: NodeView) -> Launch:
        program = [*node.python.command]
        mutant = [] if self.mutant is None else [self.mutant]
        if node.disk is not None:
            program += ["cluster.faulty", str(node.disk), *mutant]
        else:
            program += ["cluster.mutants", *mutant] if mutant else ["cluster.node"]
        peers = [part for peer, address in node.peers.items() for part in ("--peer", f"{peer}={address}")]
        arguments = ["serve", "--id", node.id, "--listen", str(node.listen), *peers, "--data", str(node.data)]
        arguments += ["--applied", str(node.applied)]
        if self.snapshot_every is not None:
            arguments += ["--snapshot-every", str(self.snapshot_every)]
        if node.join:
            arguments += ["--join"]
        if node.advertise is not None:
            arguments += ["--advertise", str(node.advertise)]
        if node.clock is not None:
            arguments += ["--clock-file", str(node.clock)]
        # Skip authentication where that is safe: it would keep duplicated and reordered frames from reaching Raft.
        loopback = is_loopback(node.listen.host)
        if (loopback or node.secluded) and not node.hostile:
            self._insecure = True
            return Launch([*program, *arguments, "--insecure", *([] if loopback else ["--secluded"])], node.python.env)
        self._secret = self._secret or _secret_of_the_run()
        return Launch([*program, *arguments], {**node.python.env, "LOCKD_SECRET": self._secret})

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        return node_status(await self._status(address, timeout))

    async def replica_state(self, address: Address, timeout: float) -> ReplicaState:
        says = await self._status(address, timeout, digest=True)
        if "digest" not in says:
            raise NodeUnreachable(f"{address} runs a release that reports no digest")
        return ReplicaState(says["applied"], says["digest"])

    async def _status(self, address: Address, timeout: float, *, digest: bool = False) -> dict[str, Any]:
        try:
            async with asyncio.timeout(timeout):
                client = await self._client(address, timeout)
                try:
                    return await client.status(digest=digest)
                finally:
                    await client.close()
        except OSError as problem:  # timeouts and broken connections
            raise NodeUnreachable(f"{address} did not report its status within {timeout:g}s: {problem!r}") from problem

    async def ready(self, address: Address, timeout: float) -> bool:
        clock = asyncio.get_running_loop().time
        deadline = clock() + timeout
        try:
            client = await self._client(address, timeout)
        except OSError:
            return False
        try:
            async with asyncio.timeout(max(0.0, deadline - clock())):
                return (await client.inspect(READY_KEY)).type == "ok"
        except TimeoutError:
            return False
        finally:
            await client.close()

    async def probe(self, address: Address, timeout: float) -> bool:
        try:
            async with asyncio.timeout(timeout):
                client = await self._client(address, timeout)
                try:
                    await client.ping()
                finally:
                    await client.close()
        except OSError:
            return False
        return True

    async def move_leadership(self, leader: Address, to: str, timeout: float) -> Outcome:
        return await self._ask(leader, timeout, lambda client: client.move_leadership(to, forward=False))

    async def add_member(self, leader: Address, node: str, where: str, timeout: float) -> Outcome:
        return await self._ask(leader, timeout, lambda client: client.add_member(node, where, forward=False))

    async def remove_member(self, leader: Address, node: str, timeout: float) -> Outcome:
        outcome = await self._ask(leader, timeout, lambda client: client.remove_member(node, forward=False))
        return Outcome("ok") if outcome.error == f"bad-request: {node} is no member of this cluster" else outcome

    async def _ask(
        self, address: Address, timeout: float, call: Callable[[node_client.Client], Awaitable[node_client.Reply]]
    ) -> Outcome:
        try:
            client = await self._client(address, timeout)
        except OSError as problem:
            return Outcome("fail", error=repr(problem))
        try:
            reply = await call(client)
        finally:
            await client.close()
        return Outcome(reply.type, error=reply.error)

    async def connect(self, address: Address, timeout: float) -> LockClient:
        try:
            return LockdClient(await self._client(address, timeout, self.client_type))
        except OSError as problem:
            raise NodeUnreachable(
                f"{address} did not accept a connection within {timeout:g}s: {problem!r}"
            ) from problem

    async def _client(
        self, address: Address, timeout: float, client_type: type[node_client.Client] = node_client.Client
    ) -> node_client.Client:
        secret = self._secret
        if secret is None and not self._insecure:
            secret = _SECRETS.get(asyncio.get_running_loop())
        proof = None if secret is None else secret.encode()
        return await node_client.connect(
            address.host, address.port, timeout_s=timeout, secret=proof, client_type=client_type
        )

    def version(self) -> str:
        return f"{self.name} {metadata.version('fencepost')}"


class LockdClient:
    """Adapts `cluster.node.client.Client` to `LockClient`."""

    def __init__(self, client: node_client.Client) -> None:
        self._client = client

    @property
    def tag(self) -> str:
        return self._client.tag

    @tag.setter
    def tag(self, tag: str) -> None:
        self._client.tag = tag

    @property
    def connected(self) -> bool:
        return self._client.connected

    async def acquire(self, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        reply = await self._client.acquire(key, lease_ms, wait_ms)
        # If the connection survived and no token arrived, the node ensures that the request never holds the lock.
        knows = reply.type == "ok" or (reply.type == "info" and (self._client.connected or reply.token is not None))
        return Outcome(reply.type, {"token": reply.token} if knows else None, reply.error)

    async def release(self, key: str, token: int) -> Outcome:
        reply = await self._client.release(key, token)
        return Outcome(reply.type, error=reply.error)

    async def inspect(self, key: str) -> Outcome:
        reply = await self._client.inspect(key)
        if reply.type == "ok":
            return Outcome("ok", {"token": reply.token})
        return Outcome(reply.type, error=reply.error)

    async def close(self) -> None:
        await self._client.close()


def node_status(says: Mapping[str, Any]) -> NodeStatus:
    """Convert the result of `Core.status` to a `NodeStatus`."""
    return NodeStatus(
        id=says["id"],
        incarnation=says["incarnation"],
        term=says["term"],
        leads=says["role"] == "leader",
        leader=says["leader"],
        counters=says["counters"],
        lease_ns=says.get("clock_ns"),
        wall_ns=says.get("wall_ns"),
        members={one["id"]: Member(one["address"], one["voter"]) for one in says["members"]},
    )
