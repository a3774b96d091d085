"""Thousands who come at once make nobody wait who is known, nor the next who comes."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from cluster.node.handshake_queue import BATCH_SIZE
from cluster.node.inbound_connections import SILENT_S_MIN, Connection
from cluster.node.protocol import Ping
from cluster.node.wire import frame
from tests.fuzz.targets import FakeTransport, QuietServer

CROWD = 2000


class TurnedByHand(QuietServer):
    """Its event loop's turns are taken by the test."""

    def __init__(self, folder: Path) -> None:
        self.planned: list[Callable[[], None]] = []
        super().__init__(folder, None)

    def call_soon(self, action: Callable[[], None]) -> None:
        self.planned.append(action)

    def turn(self) -> None:
        actions, self.planned = self.planned, []
        for action in actions:
            action()


class Guest:
    """A connection that says Ping, again and again."""

    def __init__(self, server: TurnedByHand, number: int, since: float = 0.0) -> None:
        self.connection, self.transport = Connection(server, number), FakeTransport()
        self.connection.since = since
        self.connection.connection_made(self.transport)

    def speak(self) -> None:
        self.transport.written.clear()
        self.connection.data_received(frame(Ping()))

    @property
    def answered(self) -> bool:
        return bool(self.transport.written)


@pytest.fixture
def server(tmp_path: Path) -> Iterator[TurnedByHand]:
    server = TurnedByHand(tmp_path)
    yield server
    server._storage.close()


def test_a_crowd_of_newcomers_makes_nobody_else_wait(server: TurnedByHand) -> None:
    known = Guest(server, 1)
    known.speak()
    server.turn()
    assert known.answered
    crowd = [Guest(server, 2 + i) for i in range(CROWD)]
    for guest in crowd:
        guest.speak()
    served = 0
    while server.planned:
        known.speak()
        assert known.answered, "without waiting for a turn"
        server.turn()
        before, served = served, sum(guest.answered for guest in crowd)
        assert served - before <= BATCH_SIZE
        if served == BATCH_SIZE:
            late = Guest(server, 2 + CROWD)
            late.speak()
            server.turn()
            assert late.answered, "behind a crowd that waits"
            served = sum(guest.answered for guest in crowd)
    assert served == CROWD


def test_who_waits_to_be_heard_is_not_taken_for_silent(server: TurnedByHand) -> None:
    """Neither when its time to say something is over, nor when somebody has to make room."""
    server.connections.limit = 2
    speaks, silent = Guest(server, 1), Guest(server, 2)
    speaks.speak()
    speaks.connection._expect_introduction()
    assert not speaks.transport.closed
    late = Guest(server, 3, since=2 * SILENT_S_MIN)
    assert (speaks.transport.closed, silent.transport.closed, late.transport.closed) == (False, True, False)
    server.turn()
    assert speaks.answered
