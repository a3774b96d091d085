"""Runs a user's probe on a node: an HTTP request, or a command in its container."""

from __future__ import annotations

import asyncio
import http.client
import io
import re
import time
from collections.abc import Awaitable, Callable, Sequence
from types import SimpleNamespace
from typing import Any, NamedTuple

from cluster.container_spec import Probe
from cluster.redaction import redact_bytes
from cluster.systems.base import Address, NodeUnreachable, System
from cluster.systems.server import Server, ask

ANSWER_BYTES_SHOWN = 200

#: Runs a command in a node's container, and returns its exit code and output. Raises NodeUnreachable.
Execute = Callable[[str, Sequence[str]], Awaitable[tuple[int, bytes]]]


class Answer(NamedTuple):
    """`match` is None unless the probe succeeded and its output has the pattern."""

    match: re.Match[str] | None
    description: str


class ProbeRunner:
    """A command's answer is reused for `fresh_s`."""

    def __init__(self, probe: Probe, system: System, execute: Execute, fresh_s: float = 0) -> None:
        self.probe = probe
        self._send = system.send_probe if isinstance(system, Server) else ask
        self._execute = execute
        self._fresh_s = fresh_s
        self._commands: dict[str, asyncio.Future[tuple[float, tuple[int, bytes] | None]]] = {}

    async def ask(self, node: str, address: Address, timeout: float) -> Answer:
        """Probe the node, over HTTP at `address` or with the command. Raises NodeUnreachable."""
        if self.probe.http is not None:
            succeeded, output = await self._get(node, address, timeout)
        else:
            succeeded, output = await self._run(node, timeout)
        shown = redact_bytes(output)[:ANSWER_BYTES_SHOWN].decode(errors="replace").strip()
        if not succeeded:
            return Answer(None, f"failed with {shown!r}")
        pattern = self.probe.match.replace("{node}", re.escape(node))
        return Answer(re.search(pattern, output.decode(errors="replace")), f"succeeded with {shown!r}")

    async def _get(self, node: str, address: Address, timeout: float) -> tuple[bool, bytes]:
        request = f"GET {self.probe.http} HTTP/1.0\r\nHost: {node}:{address.port}\r\nConnection: close\r\n\r\n"
        reply = await self._send(address, timeout, request.encode(), until=_is_complete)
        received: Any = SimpleNamespace(makefile=lambda _: io.BytesIO(reply))
        try:
            with http.client.HTTPResponse(received) as response:
                response.begin()
                return 200 <= response.status < 300, response.read()
        except http.client.HTTPException:  # such as a reply that a kill has cut short, perhaps within a digest
            return False, reply

    async def _run(self, node: str, timeout: float) -> tuple[bool, bytes]:
        """Return the command's result. One that outlasts `timeout` keeps running, and answers a later call."""

        async def execute() -> tuple[float, tuple[int, bytes] | None]:
            try:
                result = await self._execute(node, [word.replace("{node}", node) for word in self.probe.command])
            except NodeUnreachable:
                result = None
            return time.monotonic(), result

        running = self._commands.get(node)
        if running is None or (running.done() and time.monotonic() - running.result()[0] > self._fresh_s):
            running = self._commands[node] = asyncio.ensure_future(execute())
        await asyncio.wait([running], timeout=timeout)
        if not running.done() or (result := running.result()[1]) is None:
            raise NodeUnreachable(f"the command got no answer from {node}")
        return result[0] == 0, result[1]

    def close(self) -> None:
        for running in self._commands.values():
            running.cancel()


def _is_complete(reply: bytes) -> bool:
    """Return whether an HTTP reply has its declared length. Some servers keep the connection open regardless."""
    head, separator, body = reply.partition(b"\r\n\r\n")
    length = re.search(rb"(?im)^content-length:\s*(\d+)", head)
    return bool(separator) and (body.endswith(b"0\r\n\r\n") if length is None else len(body) >= int(length[1]))
