"""Finds the leader among a user's containers with their `leader:` probe, which asks each node whether it leads.

Unless its pattern has a group named `term`, the probe reports no terms, so they are counted here: one begins when a
node starts to claim leadership. A deposed leader that has not noticed yet keeps its older term, and so loses to its
successor.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Awaitable, Callable, Sequence

from cluster.container_spec import LeaderProbe
from cluster.redaction import redact_bytes
from cluster.systems.base import Address, NodeStatus, NodeUnreachable, System
from cluster.systems.server import Server, ask

#: Starting a process in a container is expensive, so a command's answer is reused for this long.
COMMAND_FRESH_S = 1.0
ANSWER_BYTES_SHOWN = 200

#: Runs a command in a node's container, and returns its exit code and output. Raises NodeUnreachable.
Execute = Callable[[str, Sequence[str]], Awaitable[tuple[int, bytes]]]


class LeaderTracker:
    def __init__(self, probe: LeaderProbe, system: System, execute: Execute) -> None:
        self.probe = probe
        self._send = system.send_probe if isinstance(system, Server) else ask
        self._execute = execute
        self._commands: dict[str, asyncio.Future[tuple[float, tuple[int, bytes] | None]]] = {}
        self._term = 0
        #: The term of each node whose latest answer was that it leads.
        self._claims: dict[str, int] = {}
        self._silent: set[str] = set()
        self._last_answer: str | None = None

    async def status(self, node: str, address: Address, timeout: float) -> NodeStatus:
        """Probe the node, over HTTP at `address` or with the command. Raises NodeUnreachable."""
        try:
            if self.probe.http is not None:
                succeeded, output = await self._get(node, address, timeout)
            else:
                succeeded, output = await self._run(node, timeout)
        except NodeUnreachable:
            self._silent.add(node)
            self._last_answer = self._last_answer or f"{node} did not answer"
            raise
        self._silent.discard(node)
        outcome = "succeeded" if succeeded else "failed"
        self._last_answer = f"on {node} it {outcome} with {redact_bytes(output)[:ANSWER_BYTES_SHOWN]!r}"
        pattern = self.probe.match.replace("{node}", re.escape(node))
        if not succeeded or (found := re.search(pattern, output.decode(errors="replace"))) is None:
            self._claims.pop(node, None)
        elif re.fullmatch("[0-9]{1,18}", term := found.groupdict().get("term") or ""):
            self._term = max(self._term, int(term), 1)
            return NodeStatus(node, 0, int(term), True, None)
        elif node not in self._claims or self._has_outlasted_successor(node):
            self._claims[node] = self._term = self._term + 1
        return NodeStatus(node, 0, self._claims.get(node, 0), node in self._claims, None, term_is_counted=True)

    def problem(self) -> str | None:
        """Describe a probe that was used but never found a leader, which suggests a mistake in it; else None."""
        if self._term or self._last_answer is None:
            return None
        return f"the `leader` probe never found a leader: {self._last_answer}"

    def _has_outlasted_successor(self, node: str) -> bool:
        """Return whether the node was replaced, but its successor no longer claims to lead."""
        claimed = (term for other, term in self._claims.items() if other not in self._silent)
        return self._claims[node] < self._term and self._term not in claimed

    async def _get(self, node: str, address: Address, timeout: float) -> tuple[bool, bytes]:
        request = f"GET {self.probe.http} HTTP/1.0\r\nHost: {node}:{address.port}\r\nConnection: close\r\n\r\n"
        reply = await self._send(address, timeout, request.encode(), until=_is_complete)
        return re.match(rb"HTTP/\S+ 2\d\d", reply) is not None, reply.partition(b"\r\n\r\n")[2]

    async def _run(self, node: str, timeout: float) -> tuple[bool, bytes]:
        """Return the command's result. One that outlasts `timeout` keeps running, and answers a later call."""

        async def execute() -> tuple[float, tuple[int, bytes] | None]:
            try:
                result = await self._execute(node, [word.replace("{node}", node) for word in self.probe.command])
            except NodeUnreachable:
                result = None
            return time.monotonic(), result

        running = self._commands.get(node)
        if running is None or (running.done() and time.monotonic() - running.result()[0] > COMMAND_FRESH_S):
            running = self._commands[node] = asyncio.ensure_future(execute())
        await asyncio.wait([running], timeout=timeout)
        if not running.done() or (result := running.result()[1]) is None:
            raise NodeUnreachable(f"the leader command got no answer from {node}")
        return result[0] == 0, result[1]

    def close(self) -> None:
        for running in self._commands.values():
            running.cancel()


def _is_complete(reply: bytes) -> bool:
    """Return whether an HTTP reply has its declared length. Some servers keep the connection open regardless."""
    head, separator, body = reply.partition(b"\r\n\r\n")
    length = re.search(rb"(?im)^content-length:\s*(\d+)", head)
    return bool(separator) and (body.endswith(b"0\r\n\r\n") if length is None else len(body) >= int(length[1]))
