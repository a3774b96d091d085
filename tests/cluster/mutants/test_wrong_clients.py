"""Broken clients beside the true one: a node says the same to both, and one of them takes or tells it wrongly."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path
from typing import Any

import msgspec
import pytest

from cluster.mutants import MUTANTS
from cluster.node.client import Client
from cluster.node.protocol import (
    Ack,
    Acquire,
    Answer,
    Confirmed,
    Done,
    GrantedTo,
    Holder,
    Inspect,
    LockRequest,
    Refused,
    ReleaseToken,
    ToNode,
)
from cluster.node.wire import FrameReader, frame
from cluster.places.sim.loop import VirtualLoop
from cluster.places.sim.place import SimPlace
from cluster.systems.lockd import Lockd
from tests.fuzz.targets import FakeTransport

decoder = msgspec.msgpack.Decoder(ToNode)


class ScriptedNode(FakeTransport):
    """Gives each request of its one client the next answer, so many seconds later; `asked` are the requests. Grants are
    confirmed at once when they are acknowledged, unless there is another answer to that."""

    def __init__(self, client_type: type[Client], answers: Iterable[tuple[float, Callable[[int], Answer]]]) -> None:
        super().__init__()
        self.asked: list[LockRequest] = []
        self._answers = deque(answers)
        self._frames = FrameReader()
        self.client = client_type(1.0)
        self.client.connection_made(self)

    def write(self, data: Any) -> None:
        for body in self._frames.feed(bytes(data)):
            request = decoder.decode(body)
            self.asked.append(request)
            if isinstance(request, Acquire | ReleaseToken | Inspect) and self._answers:
                after_s, answer = self._answers.popleft()
                self._notify(after_s, answer(request.id))
            elif isinstance(request, Ack) and request.token != UNCONFIRMED:
                self._notify(0.0, Confirmed(request.id))

    def _notify(self, after_s: float, answer: Answer) -> None:
        asyncio.get_running_loop().call_later(after_s, self.client.data_received, frame(answer))


#: The token of a grant whose confirmation is lost.
UNCONFIRMED = 99


def granted(token: int) -> Callable[[int], Answer]:
    return lambda id: GrantedTo(id, token)


def held_by(token: int) -> Callable[[int], Answer]:
    return lambda id: Holder(id, token, local=False)


def refused(error: str) -> Callable[[int], Answer]:
    return lambda id: Refused(id, error)


async def a_grant_comes_late(client_type: type[Client]) -> Any:
    """Which grants are acknowledged?"""
    node = ScriptedNode(client_type, [(1.5, granted(7))])
    assert (await node.client.acquire("a", 5000)).type == "info"
    await asyncio.sleep(1)
    return [request.token for request in node.asked if isinstance(request, Ack)]


async def an_answer_comes_late(client_type: type[Client]) -> Any:
    """The first question's answer comes when the second one waits for its own. Who has the key?"""
    node = ScriptedNode(client_type, [(1.5, held_by(1)), (0.6, held_by(2))])
    await node.client.inspect("a")
    return (await node.client.inspect("a")).token


async def a_node_that_is_behind(client_type: type[Client]) -> Any:
    """Is the node asked for more than what it knows itself?"""
    node = ScriptedNode(client_type, [(0.1, held_by(1))])
    await node.client.inspect("a")
    return [request.local for request in node.asked if isinstance(request, Inspect)]


async def a_wait_longer_than_the_lease(client_type: type[Client]) -> Any:
    """What becomes of the release, right after the grant?"""
    node = ScriptedNode(client_type, [(3.0, granted(1)), (0.1, Done)])
    await node.client.acquire("a", 2000, 5000)
    return (await node.client.release("a", 1)).type


async def a_confirmation_is_lost(client_type: type[Client]) -> Any:
    """Which token may hold the lock?"""
    node = ScriptedNode(client_type, [(0.1, granted(UNCONFIRMED))])
    return (await node.client.acquire("a", 5000)).token


async def two_calls_at_once(client_type: type[Client]) -> Any:
    """Which tokens do they get?"""
    node = ScriptedNode(client_type, [(0.1, granted(1)), (0.1, granted(2))])
    return [reply.token for reply in await asyncio.gather(*(node.client.acquire(key, 5000) for key in "ab"))]


async def a_key_comes_free(client_type: type[Client]) -> Any:
    """It was held a moment ago. Can it be had?"""
    node = ScriptedNode(client_type, [(0.001, refused("held")), (0.001, granted(2))])
    await node.client.acquire("a", 5000)
    return (await node.client.acquire("a", 5000)).type


async def a_slow_release(client_type: type[Client]) -> Any:
    """It takes most of its time; another one would find nothing to release."""
    node = ScriptedNode(client_type, [(0.8, Done), (0.1, refused("not-held"))])
    return (await node.client.release("a", 1)).type


async def a_release_without_an_answer(client_type: type[Client]) -> Any:
    return (await ScriptedNode(client_type, []).client.release("a", 1)).type


async def a_lease_of_almost_two_seconds(client_type: type[Client]) -> Any:
    """For how long is the lock asked?"""
    node = ScriptedNode(client_type, [(0.1, granted(1))])
    await node.client.acquire("a", 1900)
    return [request.lease_ms for request in node.asked if isinstance(request, Acquire)]


@pytest.mark.parametrize(
    ("mutant", "story", "right", "wrong"),
    [
        ("client-acknowledges-late", a_grant_comes_late, [], [7]),
        ("client-answers-by-key", an_answer_comes_late, 2, 1),
        ("client-asks-its-node", a_node_that_is_behind, [False], [True]),
        ("client-counts-its-wait", a_wait_longer_than_the_lease, "ok", "fail"),
        ("client-drops-token", a_confirmation_is_lost, UNCONFIRMED, None),
        ("client-mixes-tokens", two_calls_at_once, [1, 2], [2, 2]),
        ("client-remembers-refusals", a_key_comes_free, "ok", "fail"),
        ("client-repeats-releases", a_slow_release, "ok", "fail"),
        ("client-silence-is-refusal", a_release_without_an_answer, "info", "fail"),
        ("client-whole-seconds", a_lease_of_almost_two_seconds, [1900], [1000]),
    ],
)
def test_callers_see_it(mutant: str, story: Callable[[type[Client]], Awaitable[Any]], right: Any, wrong: Any) -> None:
    for client_type, told in ((Client, right), (MUTANTS[mutant].client_type, wrong)):
        with asyncio.Runner(loop_factory=VirtualLoop) as runner:
            assert runner.run(story(client_type)) == told


@pytest.mark.parametrize(("mutant", "lease_s"), [(None, 1.9), ("client-whole-seconds", 1.0)])
def test_a_run_with_the_mutant_has_its_clients(mutant: str | None, lease_s: float, tmp_path: Path) -> None:
    """How long does a simulated node keep a lock that is asked for 1.9 s?"""

    async def held_s() -> float:
        system = Lockd(mutant)
        place = SimPlace(system, ("n1",), tmp_path, seed=1)
        await place.start()
        address = place.client_address("n1")
        while not await system.ready(address, 1.0):
            await asyncio.sleep(0.1)
        client = await system.connect(address, 1.0)
        clock = asyncio.get_running_loop().time
        await client.acquire("a", 1900, 0)
        since = clock()
        await client.acquire("a", 1900, 5000)
        return clock() - since

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        assert runner.run(held_s()) == pytest.approx(lease_s, abs=0.1)
