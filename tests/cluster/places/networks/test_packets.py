"""Links that are late, narrow, stuck or faulty, between real hosts."""

from __future__ import annotations

import asyncio
import contextlib
import sys
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest

from cluster.places.base import Link, LinkCounts, Shaping
from cluster.places.networks import privileges
from cluster.places.networks.async_process import PipedProcess
from cluster.places.networks.namespace_links import HostLinks
from cluster.places.networks.virtual_hosts import Hosts
from cluster.systems.base import MAIN_PORT, Address
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.skipif(not privileges.held(), reason="needs root, or a user namespace of one's own")

THERE = Link("a", "b")

#: Sends back what it gets.
ECHO = """
import socket, sys, threading
server = socket.create_server((sys.argv[1], 7420))
print("up", flush=True)
def answer(sock):
    try:
        while data := sock.recv(1 << 20):
            sock.sendall(data)
    except OSError:
        pass
while True:
    threading.Thread(target=answer, args=[server.accept()[0]], daemon=True).start()
"""
#: Says a word on one connection, and what came back; "new" makes another connection.
TALK = """
import socket, sys
sock = None
for line in sys.stdin:
    word = line.strip()
    if word == "new":
        sock = socket.create_connection((sys.argv[1], 7420))
        print("connected", flush=True)
        continue
    try:
        sock.sendall(word.encode())
        back = b""
        while len(back) < len(word):
            piece = sock.recv(1 << 20)
            if not piece:
                break
            back += piece
        print(back.hex(), flush=True)
    except OSError as problem:
        print(type(problem).__name__, flush=True)
"""


class Pair:
    def __init__(self, links: HostLinks, talker: PipedProcess) -> None:
        self.links = links
        self._talker = talker

    async def say(self, word: str, seconds: float = PATIENCE_S) -> str | None:
        """What comes back; None: nothing within this time."""
        self._talker.writer.write(f"{word}\n".encode())
        return await self.hear(seconds)

    async def counts(self, enough: Callable[[LinkCounts], bool]) -> None:
        """Until the link has counted that: the talker may not have had its turn yet."""
        async with asyncio.timeout(PATIENCE_S):
            while not enough(await self.links.link_counts(THERE)):
                await asyncio.sleep(0.01)

    async def hear(self, seconds: float = PATIENCE_S) -> str | None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                line = (await self._talker.reader.readline()).decode().strip()
                with contextlib.suppress(ValueError):
                    return bytes.fromhex(line).decode(errors="replace")
                return line
        return None


@pytest.fixture
async def pair(tmp_path: Path) -> AsyncIterator[Pair]:
    hosts = Hosts()
    await hosts.open({name: tmp_path / name for name in "ab"})
    links = HostLinks(hosts, 7420)
    try:
        for name, host in hosts.items():
            links.add(name, {MAIN_PORT: Address(host.address, 7420)})
        server = await hosts["b"].start_piped(sys.executable, "-c", ECHO, hosts["b"].address)
        assert await server.reader.readline() == b"up\n"
        talker = await hosts["a"].start_piped(sys.executable, "-c", TALK, hosts["b"].address)
        pair = Pair(links, talker)
        assert await pair.say("new") == "connected"
        assert await pair.say("hello") == "hello"
        yield pair
    finally:
        links.close()
        await hosts.close()


async def test_an_open_connection_is_late_while_the_link_is(pair: Pair) -> None:
    await pair.links.shape_links({THERE: Shaping(delay_ms=(100, 100)), THERE.reverse: Shaping(delay_ms=(50, 50))})
    began = time.monotonic()
    assert await pair.say("late") == "late"
    assert time.monotonic() - began >= 0.15
    assert (await pair.links.link_counts(THERE)).forwarded_bytes > 0
    await pair.links.shape_links({})
    before = await pair.links.link_counts(THERE)
    assert await pair.say("x" * 20_000) == "x" * 20_000
    assert await pair.links.link_counts(THERE) == before, "the testbed carries nothing any more"


async def test_a_narrow_link_carries_all_of_it(pair: Pair) -> None:
    await pair.links.shape_links({THERE: Shaping(rate=40_000)})
    began = time.monotonic()
    assert await pair.say("x" * 20_000) == "x" * 20_000
    assert time.monotonic() - began >= 0.4


async def test_a_stalled_link_holds_up_old_connections_and_no_new_ones(pair: Pair) -> None:
    await pair.links.shape_links({THERE: Shaping(stall=True)})
    assert await pair.say("old", 0.5) is None
    await pair.counts(lambda counts: counts.held_bytes > 0)
    await pair.links.shape_links({})
    assert await pair.hear() == "old"
    await pair.links.shape_links({THERE: Shaping(stall=True)})
    assert await pair.say("new") == "connected"
    assert await pair.say("hello") == "hello"


async def test_large_packets_are_stuck(pair: Pair) -> None:
    await pair.links.shape_links({THERE: Shaping(largest=500)})
    assert await pair.say("small") == "small"
    assert await pair.say("x" * 900, 0.5) is None
    await pair.counts(lambda counts: counts.held_bytes >= 900)
    await pair.links.shape_links({})
    assert await pair.hear() == "x" * 900


async def test_changed_bits_are_not_noticed_by_tcp(pair: Pair) -> None:
    await pair.links.shape_links({THERE: Shaping(corrupt=1.0)})
    back = await pair.say("hello")
    assert back is not None
    assert back != "hello"
    assert (await pair.links.link_counts(THERE)).corrupted >= 1


async def test_lost_packets_are_counted(pair: Pair) -> None:
    await pair.links.shape_links({THERE: Shaping(loss=1.0)})
    assert await pair.say("lost", 0.5) is None
    await pair.counts(lambda counts: counts.lost >= 1)
    await pair.links.shape_links({})
    assert await pair.hear() == "lost"


async def test_connections_are_reset_for_both_ends(pair: Pair) -> None:
    assert await pair.links.reset_links([THERE.reverse]) == 0
    assert await pair.links.reset_links([THERE]) == 1
    answer = await pair.say("hello")
    assert answer in ("ConnectionAbortedError", "ConnectionResetError", "BrokenPipeError")
    assert await pair.say("new") == "connected"
