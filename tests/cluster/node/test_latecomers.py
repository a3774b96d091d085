"""What comes when everybody has forgotten it, and what never comes."""

from __future__ import annotations

import pytest

from cluster.node import leader_requests
from cluster.node.follower_progress import Progress
from cluster.node.members import Members
from cluster.node.messages import Snapshot, SnapshotReply
from cluster.node.protocol import Acquire, Gone
from cluster.node.request_origins import Session
from tests.cluster.node.scripted import Script, cluster, followers, forward
from tests.patience import HOUR_MS


@pytest.mark.parametrize("restarted", [False, True])
def test_a_copy_is_not_served_when_its_client_or_its_node_is_gone(restarted: bool) -> None:
    net = cluster()
    leader, node = net.await_leader(), followers(net)[0]
    holder = Script(net, 0, leader.id)
    holder.acquire()
    session = Session(node, 7, 1)
    refused = forward(net, session, Acquire(1, "a", 5000, 0))
    end = forward(net, Session(node, 8, 1), Acquire(1, "a", 5000, 0)) if restarted else Gone(session)
    for message in (refused, end):
        net.transmit(node, leader.id, message)
        net.run_for(50)
    holder.release(1)
    net.transmit(node, leader.id, refused)
    net.run_for(50)
    assert holder.acquire() == ("ok", 2)


def test_sessions_that_have_ended_do_not_pile_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leader_requests, "ENDED_MAX", 3)
    net = cluster()
    leader, node = net.await_leader(), followers(net)[0]
    for number in range(20):
        session = Session(node, 7 + number // 2, number)
        net.transmit(node, leader.id, forward(net, session, Acquire(1, "a", 5000, 0)))
        net.run_for(20)
        if number % 2:
            net.transmit(node, leader.id, Gone(session))
    net.run_for(20)
    assert leader.core is not None
    assert leader.core.handler is not None
    assert len(leader.core.handler._last_request) <= 3 + 1  # and the one that is still there


def test_copies_of_answers_ask_for_no_more_chunks() -> None:
    peer = Progress(1, 0, 0)
    peer.begin_install(Snapshot(9, 1, Members(()), bytes(100)))

    def sent_after(received: int, now: int = 0) -> int | None:
        peer.on_snapshot_reply(SnapshotReply(1, 9, received, 0))
        chunk = peer.chunk(1, 0, now, again_after=500, bytes_max=10)
        return None if chunk is None else chunk.offset

    assert [sent_after(received) for received in (0, 0, 10, 10, 20, 10, 20, 30)] == [
        0,
        None,
        10,
        None,
        20,
        None,
        None,
        30,
    ]
    assert sent_after(10, now=500) == 10, "no copy after all"
    assert sent_after(0, now=500) == 0, "it was started again"


def test_a_grant_of_a_dead_leader_is_released_when_its_client_stays_and_says_nothing() -> None:
    net = cluster()
    near, far = followers(net)
    silent = Script(net, 0, near)
    silent.client.acknowledges = False
    silent.queue(lease_ms=HOUR_MS, wait_ms=60_000)
    net.run_for(200)
    net.await_leader().crash()
    net.run_for(6000)
    assert Script(net, 1, far).inspect() == ("ok", None)
