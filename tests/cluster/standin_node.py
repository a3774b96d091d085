"""The program of a `Standin` node. Tests start hundreds, so it imports only the standard library.

What a node says about terms and leaders is read from `leader.json` in the run's folder, so that tests decide it.
Its lines: "ping" -> "pong", "status" -> JSON, "relay PEER" -> what PEER says to "ping"
over the link to it; "befriend HOST PORT" has it open a connection there, and keep it.
"""

import asyncio
import json
import os
import sys
import time
from pathlib import Path
from typing import NamedTuple


class Address(NamedTuple):
    host: str
    port: int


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


async def _serve(node: str, listen: str, data: Path, peers: dict[str, Address]) -> None:
    incarnation = time.time_ns()
    friends = []

    def status() -> str:
        try:
            says = json.loads((data.parents[2] / "leader.json").read_text())
        except FileNotFoundError:
            says = {}
        own = {"term": says.get("term", 0), "leader": says.get("leader"), "counters": says.get("counters", {})}
        own |= says.get("nodes", {}).get(node, {})
        return json.dumps({"id": node, "incarnation": incarnation, "leads": own["leader"] == node} | own)

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while line := (await reader.readline()).decode().split():
            match line:
                case ["ping"]:
                    answer = "pong"
                case ["status"]:
                    answer = status()
                case ["relay", peer]:
                    try:
                        answer = await ask(peers[peer], "ping", 0.3)
                    except OSError as problem:
                        answer = type(problem).__name__
                case ["befriend", host, number]:
                    friends.append(await asyncio.open_connection(host, int(number)))
                    answer = "done"
                case _:
                    answer = "what?"
            writer.write(f"{answer}\n".encode())
        writer.close()

    host, _, port = listen.rpartition(":")
    server = await asyncio.start_server(serve, host, int(port))
    print(f"{node} listens as {os.getpid()}", file=sys.stderr, flush=True)
    await server.serve_forever()


def _peer(text: str) -> tuple[str, Address]:
    name, _, address = text.partition("=")
    host, _, port = address.rpartition(":")
    return name, Address(host, int(port))


if __name__ == "__main__":
    asyncio.run(_serve(sys.argv[1], sys.argv[2], Path(sys.argv[3]), dict(map(_peer, sys.argv[4:]))))
