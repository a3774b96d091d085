"""A stand-in for a lock service, as a `System`: answers, and does nothing else."""

from __future__ import annotations

import asyncio
import json
import sys

from cluster.systems.base import Address, Launch, LockClient, NodeStatus, NodeUnreachable, NodeView
from tests.cluster import standin_node


async def ask(address: Address, line: str, timeout: float) -> str:
    """One line to a node, and its answer. Raises OSError (TimeoutError among them)."""
    async with asyncio.timeout(timeout):
        reader, writer = await asyncio.open_connection(address.host, address.port)
        try:
            writer.write(f"{line}\n".encode())
            answer = await reader.readline()
        finally:
            writer.close()
    if not answer:
        raise ConnectionError("closed without an answer")
    return answer.decode().strip()


class Standin:
    name = "standin"
    tokens_span_keys = True

    def __init__(self, *, exit_code: int | None = None) -> None:
        self._exit_code = exit_code

    def launch(self, node: NodeView) -> Launch:
        if self._exit_code is not None:
            script = f"import sys; print('no licence found', file=sys.stderr); sys.exit({self._exit_code})"
            return Launch([sys.executable, "-c", script])
        peers = [f"{peer}={address}" for peer, address in node.peers.items()]
        return Launch([sys.executable, "-IS", standin_node.__file__, node.id, str(node.listen), str(node.data), *peers])

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        try:
            answer = json.loads(await ask(address, "status", timeout))
        except OSError as problem:
            raise NodeUnreachable(str(problem)) from problem
        return NodeStatus(**answer)

    async def ready(self, address: Address, timeout: float) -> bool:
        return await self.probe(address, timeout)

    async def probe(self, address: Address, timeout: float) -> bool:
        try:
            return await ask(address, "ping", timeout) == "pong"
        except OSError:
            return False

    async def connect(self, address: Address, timeout: float) -> LockClient:
        raise NotImplementedError

    def version(self) -> str:
        return "0"
