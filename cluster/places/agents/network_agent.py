"""The network agent, which filters packets and originates probes in a node's network namespace.

It is the main process of the container that owns the namespace, which the node's container joins. It therefore keeps
running while the node is dead or paused, and the node needs neither filter tools nor privileges.

Run as `python -m cluster.places.agents.network_agent`, with the secret in the environment. It listens on AGENT_PORT,
published on the engine's loopback. A request is one line of JSON; the reply is one line, {"ok": ...} or {"error": ...}.

    {"secret": ..., "do": "block", "seconds": 10, "lost": [...], ...}    replaces the blocks (see `Blocked`)
    {"secret": ..., "do": "blocked"}    returns the current blocks
    {"secret": ..., "do": "lost", "from": ...}    {"ok": packets from that address dropped by `Blocked.thinned`}
    {"secret": ..., "do": "connect", "host": ..., "port": ..., "link": [source, target], "named": ...}
        relays the connection there, as a probe of that link; `named` is the port's name
    {"secret": ..., "do": "names", "overrides": {name: [address]}}    replaces the DNS answers (see `name_server`)

Blocks expire after the most recently requested number of seconds.

For link shaping, the agent also proxies the node's outgoing connections, as `cluster.places.proxies.links` does for
local nodes. The agent of the node that opened a connection shapes both of its directions, so the agents at both ends
need each link's settings.

    {"secret": ..., "do": "links", "node": ..., "targets": {port: {name: [host, number]}}, "framed": ...}
        {"ok": {port: {name: number}}}; with "transparent": true, the packet filter redirects all TCP connections to the
        peers through those listeners, so that the node can use its peers' real addresses
    {"secret": ..., "do": "shape", "shapings": [[source, target, {...}]]}    replaces all shapings
    {"secret": ..., "do": "reset", "links": [[source, target]]}    {"ok": the number of connections reset}
    {"secret": ..., "do": "counts", "link": [source, target]}    {"ok": [...]}

The agent and the project modules that it imports use only the standard library.
"""

from __future__ import annotations

import asyncio
import contextlib
import hmac
import json
import os
import signal
import socket
import sys
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from cluster.address import LOOPBACK, MAIN_PORT, Address
from cluster.places.agents.name_server import NameServer
from cluster.places.agents.packet_filter import (
    NODE_PORT,
    PROBE_PORTS,
    PROXY_MARK,
    Blocked,
    Filter,
    Step,
    SupportsPacketLoss,
)
from cluster.places.agents.packet_filter import filters as known_filters
from cluster.places.agents.probe_connections import ProbePorts, pipe
from cluster.places.fault_values import Link, Shaping
from cluster.places.proxies.port_links import PortLinks

AGENT_PORT = 7419
SECRET_VARIABLE = "FENCEPOST_SECRET"
#: The port at which the node serves clients, if it is not NODE_PORT.
PORT_VARIABLE = "FENCEPOST_NODE_PORT"

#: A rule set is replaced in milliseconds; a tool that hangs must not hang the agent.
TOOL_BUDGET_S = 5.0
LINE_BYTES_MAX = 64 * 1024

_CONNECTED = b'{"ok": true}\n'


class AgentError(Exception):
    """A request failed."""


class Agent:
    def __init__(self, secret: str, filters: Iterable[Filter], probes: range = PROBE_PORTS) -> None:
        self._secret = secret
        self._filters = tuple(filters)
        self._filter: Filter | None = None
        self._blocked = Blocked()
        self._changing = asyncio.Lock()
        self._expiry: asyncio.TimerHandle | None = None
        self._expiring: asyncio.Task[None] | None = None
        self._probes = ProbePorts(ports=probes)
        self._links: PortLinks | None = None
        self._names: NameServer | None = None
        self._ended = asyncio.Event()

    async def serve(
        self,
        host: str = "0.0.0.0",
        port: int = AGENT_PORT,
        ready: Callable[[int], object] | None = None,
        *,
        limit: int = LINE_BYTES_MAX,
    ) -> None:
        """Serve until SIGTERM. Call `ready` with the listening port. `limit` is the maximum request size in bytes.
        Raises AgentError."""
        await self._choose_filter()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, self._ended.set)
        server = await asyncio.start_server(self._take, host, port, limit=limit)
        status = "not filtering" if self._filter is None else f"filtering with {self._filter.name}"
        print(status, file=sys.stderr, flush=True)
        if ready is not None:
            ready(server.sockets[0].getsockname()[1])
        await self._ended.wait()
        server.close()

    async def _choose_filter(self) -> None:
        """Install the first packet filter that the kernel accepts. Raises AgentError if there is none."""
        refusals = []
        for candidate in self._filters:
            try:
                await run_steps(candidate.install())
            except AgentError as problem:
                refusals.append(f"{candidate.name}: {problem}")
            else:
                self._filter = candidate
                return
        raise AgentError(f"no packet filter works here: {'; '.join(refusals)}")

    async def _take(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            # ValueError means that the line is too long or is not JSON.
            with contextlib.suppress(OSError, ValueError):
                request = json.loads(await reader.readline())
                if not hmac.compare_digest(str(request.get("secret", "")), self._secret):
                    return
                await self._answer(request, reader, writer)
        finally:
            writer.close()

    async def _answer(
        self, request: dict[str, Any], reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        try:
            if request["do"] == "connect":
                await self._connect(request, reader, writer)
                return
            answer = {"ok": await self._do(request)}
        except (AgentError, OSError) as problem:
            answer = {"error": str(problem) or type(problem).__name__}
        writer.write(json.dumps(answer).encode() + b"\n")
        await writer.drain()

    async def _do(self, request: dict[str, Any]) -> Any:
        """Execute a request and return its result. Raises AgentError, OSError."""
        match request["do"]:
            case "block":
                kinds = {kind: who for kind, who in request.items() if isinstance(who, list)}
                await self._block(Blocked.of(kinds), float(request["seconds"]))
                return True
            case "blocked":
                return self._blocked.plain()
            case "lost":
                loss_filter = self._loss_filter()
                return loss_filter.lost(await run_step(loss_filter.count_lost()), request["from"])
            case "names":
                (await self._name_server()).overrides = request["overrides"]
                return True
            case "links":
                return await self._open_links(request)
            case "shape":
                self._shaped.shape({Link(*link): _shaping(how) for *link, how in request["shapings"]})
                return True
            case "reset":
                return self._shaped.reset([Link(*link) for link in request["links"]])
            case "counts":
                return list(self._shaped.counts(Link(*request["link"])))
            case unknown:
                raise AgentError(f"unknown request {unknown!r}")

    async def _block(self, blocked: Blocked, seconds: float) -> None:
        if self._filter is None:
            raise AgentError("cannot cut links: the agent was started without a packet filter")
        if blocked.thinned:
            self._loss_filter()
        async with self._changing:
            await run_steps(self._filter.replace(blocked, seconds))
            self._blocked = blocked
            if self._expiry is not None:
                self._expiry.cancel()
                self._expiry = None
            if blocked:
                self._expiry = asyncio.get_running_loop().call_later(seconds, self._expire)

    async def _name_server(self) -> NameServer:
        if self._names is None:
            assert self._filter is not None
            self._names = NameServer()
            try:
                await run_steps(self._filter.redirect_queries(await self._names.open()))
            except AgentError as problem:  # the kernel lacks NAT; everything else works without it
                print(f"the names of dead containers will still resolve: {problem}", file=sys.stderr, flush=True)
        return self._names

    def _loss_filter(self) -> SupportsPacketLoss:
        """Return the filter. Raises AgentError unless it supports random packet loss."""
        if not isinstance(self._filter, SupportsPacketLoss):
            used = "no packet filter" if self._filter is None else self._filter.name
            raise AgentError(f"random packet loss requires nft, but {used} is used here")
        return self._filter

    def _expire(self) -> None:
        """Remove the packet filter rules after the harness failed to renew them.

        With nft they have already timed out.
        """
        print("removing the packet filter rules, because the harness did not renew them", file=sys.stderr, flush=True)
        self._expiring = asyncio.get_running_loop().create_task(self._block(Blocked(), 0))

    @property
    def _shaped(self) -> PortLinks:
        if self._links is None:
            raise AgentError("cannot shape links: this agent has no link proxies")
        return self._links

    async def _open_links(self, request: dict[str, Any]) -> dict[str, dict[str, int]]:
        targets = {
            port: {name: Address(host, number) for name, (host, number) in nodes.items()}
            for port, nodes in request["targets"].items()
        }
        node, transparent = request["node"], request.get("transparent", False)
        self._links = links = PortLinks(targets, framed=request["framed"], sockets=_marked if transparent else None)
        await links.open([node])
        if transparent:
            assert self._filter is not None
            links.main.make_transparent()
            proxies = {targets[MAIN_PORT][peer].host: proxy.port for peer, proxy in links.peers(node).items()}
            await run_steps(self._filter.redirect(proxies))
        return {
            port: {peer: address.port for peer, address in links.peers(request["node"], port).items()}
            for port in targets
        }

    async def _connect(
        self, request: dict[str, Any], reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        host, port = request["host"], int(request["port"])
        if self._links is None or len(set(request["link"])) == 1:  # no proxy stands between a node and itself
            await self._forward_to(host, port, reader, writer)
            return

        async def lead_on(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with contextlib.suppress(OSError, AgentError):
                await self._forward_to(host, port, reader, writer, greet=False)
            writer.close()

        # Route through the shaping proxy first, then out from a probe port.
        behind = await asyncio.start_server(lead_on, LOOPBACK, 0)
        try:
            via = Address(LOOPBACK, behind.sockets[0].getsockname()[1])
            async with self._links.probe_address(Link(*request["link"]), via, request["named"]) as entrance:
                there = await asyncio.open_connection(entrance.host, entrance.port)
                writer.write(_CONNECTED)
                await pipe((reader, writer), there)
        finally:
            behind.close()

    async def _forward_to(
        self,
        host: str,
        port: int,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        *,
        greet: bool = True,
    ) -> None:
        there = await self._probes.dial(host, port)
        if greet:
            writer.write(_CONNECTED)
        await pipe((reader, writer), there)


async def _marked(_node: str) -> socket.socket:
    sock = socket.socket()
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, PROXY_MARK)
    return sock


def _shaping(fields: dict[str, Any]) -> Shaping:
    low, high = fields.pop("delay_ms")
    return Shaping(delay_ms=(low, high), **fields)


async def run_steps(steps: Sequence[Step]) -> None:
    """Run the steps in order. Raises AgentError at the first one that fails and is not optional."""
    for step in steps:
        await run_step(step)


async def run_step(step: Step) -> str:
    """Run a command and return its stdout. Raises AgentError if it fails and is not optional."""
    tool = step.argv[0]
    try:
        process = await asyncio.create_subprocess_exec(
            *step.argv,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
    except OSError as problem:
        if step.optional:
            return ""
        raise AgentError(f"{tool}: {problem.strerror}") from problem
    try:
        async with asyncio.timeout(TOOL_BUDGET_S):
            stdout, stderr = await process.communicate(step.text.encode())
    except TimeoutError:
        process.kill()
        raise AgentError(f"{tool} took more than {TOOL_BUDGET_S:g} s") from None
    if process.returncode != 0 and not step.optional:
        raise AgentError(f"{tool}: {stderr.decode(errors='replace').strip()}")
    return stdout.decode(errors="replace")


def main() -> None:
    wanted = sys.argv[1:]
    known = known_filters(node_port=int(os.environ.get(PORT_VARIABLE, NODE_PORT)), prompt=True)
    filters = [one for one in known if not wanted or one.name in wanted]
    try:
        asyncio.run(Agent(os.environ[SECRET_VARIABLE], filters).serve())
    except AgentError as problem:
        sys.exit(str(problem))


if __name__ == "__main__":
    main()
