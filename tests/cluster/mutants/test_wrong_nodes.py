"""Broken nodes beside the true one: the same things happen to both, and what comes of it differs."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from cluster.mutants import MUTANTS
from cluster.node.core import Core
from cluster.node.leases import MS
from cluster.node.lock_table import Hold, LockTable
from cluster.node.log_commands import Grant, Noop
from cluster.node.members import Members
from cluster.node.messages import Append, HardState, Snapshot, SnapshotChunk, SnapshotReply, VoteReply
from cluster.node.protocol import Acquire, Forward, encode
from cluster.node.raft import PersistentState, Raft, Role, Timing
from cluster.node.raftlog import Entry
from cluster.node.request_origins import Owners, Session
from cluster.node.snapshots import pack_state
from cluster.node.storage import Base, Contents
from tests.cluster.node.scripted import Script, followers
from tests.cluster.node.simulated import SimulatedCluster
from tests.patience import HOUR_MS


def running(core_type: type[Core], size: int = 3, snapshot_every: int = 50) -> SimulatedCluster:
    net = SimulatedCluster(size, 1, core_type, watch=False, snapshot_every=snapshot_every)
    net.await_leader()
    net.run_for(200)
    return net


# ---- odd values


def another_key(first: str, second: str) -> Callable[[type[Core]], Any]:
    def story(core_type: type[Core]) -> Any:
        """Somebody has one key; can another client have the other?"""
        net = running(core_type)
        Script(net, 0, "n1").acquire(first)
        return Script(net, 1, "n2").acquire(second)[0]

    return story


def a_lease_of_minutes(core_type: type[Core]) -> Any:
    """Who has the key after ten seconds of 70?"""
    net = running(core_type)
    Script(net, 0, "n1").acquire(lease_ms=70_000)
    net.run_for(10_000)
    return Script(net, 1, "n2").inspect()[1]


def leases_of_an_hour_and_a_second(core_type: type[Core]) -> Any:
    """Who has the key of the short lease when that is over?"""
    net = running(core_type)
    Script(net, 0, "n1").acquire("long", lease_ms=HOUR_MS)
    Script(net, 1, "n2").acquire("short", lease_ms=1000)
    net.run_for(3000)
    return Script(net, 2, "n3").inspect("short")[1]


def eleven_come(core_type: type[Core]) -> Any:
    """In which order do ten waiters get the lock?"""
    net = running(core_type)
    Script(net, 0, "n1").acquire(lease_ms=1000)
    waiters = [Script(net, number, "n2") for number in range(2, 12)]
    for waiter in waiters:
        waiter.queue(lease_ms=50, wait_ms=30_000)
        net.run_for(10)
    tokens = [waiter.wait()[1] or 0 for waiter in waiters]
    return sorted(range(2, 12), key=lambda number: tokens[number - 2])


def two_thousand_locks(core_type: type[Core]) -> Any:
    """A node starts from a snapshot with 2,000 locks. Can the last one be had again?"""
    net = running(core_type, size=1)
    node = net.nodes["n1"]
    node.crash()
    table = LockTable({f"k{token}": Hold(token, HOUR_MS) for token in range(1, 2001)}, 2000)
    snapshot = Snapshot(4000, 1, net.members, pack_state(table, {}, Owners()))
    node.disk = Contents("n1", HardState(1, None), snapshot, Base(4000, 1))
    node.start()
    net.await_leader()
    return Script(net, 0, "n1").acquire("k2000")[0]


# ---- rare moments


def handed_over(core_type: type[Core]) -> Any:
    """A release is in one batch with the grant to who waits. Who has the key when that lease is over?"""
    net = running(core_type)
    first, second = Script(net, 0, "n1"), Script(net, 1, "n2")
    first.acquire()
    second.queue(lease_ms=1000)
    net.run_for(50)
    first.release(1)
    second.wait()
    net.run_for(3000)
    return Script(net, 2, "n3").inspect()[1]


def lease_and_patience_end_together(core_type: type[Core]) -> Any:
    """The leader stands still while a lease and the first waiter's time end. Does the second one get the lock?"""
    net = running(core_type)
    holder, first, second = (Script(net, process, "n2") for process in range(3))
    holder.acquire(lease_ms=1000)
    first.queue(lease_ms=100, wait_ms=1000)
    net.run_for(20)
    second.queue(wait_ms=5000)
    net.run_for(850)
    leader = net.await_leader()
    leader.pause()
    net.run_for(300)
    leader.resume()
    return second.wait()[0]


def all_restart_behind_a_ghost(core_type: type[Core]) -> Any:
    """A leader grants to its own client and dies before that has acknowledged; the others start from their snapshots.
    Who has the key in the end?"""
    net = running(core_type, snapshot_every=2)
    leader = net.await_leader()
    ghost, other = Script(net, 0, leader.id), Script(net, 1, followers(net)[0])
    ghost.client.acknowledges = False
    ghost.queue(lease_ms=HOUR_MS, wait_ms=0)
    net.run_for(20)
    other.acquire("b")
    net.run_for(200)
    rest = [net.nodes[node] for node in followers(net)]
    for node in net.nodes.values():
        node.crash()
    for node in rest:
        node.start()
    net.await_leader()
    net.run_for(5000)
    return Script(net, 2, rest[0].id).inspect()[1]


# ---- what comes late


def a_release_of_an_earlier_term(core_type: type[Core]) -> Any:
    """A release waits on its way until its leader was replaced, and leads again. What is its client told, and who has
    the key then?"""
    net = running(core_type)
    leader = net.await_leader()
    near, far = followers(net)
    client = Script(net, 0, far)
    client.acquire(lease_ms=HOUR_MS)
    net.cuts = {(far, leader.id)}
    client.client.release("a", 1, client._then)
    net.run_for(50)
    for target in (near, leader.id):
        net.await_leader().input(lambda core, target=target: core.raft.transfer(target))
        net.run_until(lambda target=target: net.await_leader().id == target)
    told = client.wait()[0]
    net.cuts.clear()
    net.run_for(500)
    return told, Script(net, 1, near).inspect()[1]


def a_late_copy_of_an_acquire(core_type: type[Core]) -> Any:
    """An acquire is served, its lock released, another node started again; then comes a copy. Who has the key?"""
    net = running(core_type)
    leader = net.await_leader()
    assert leader.core is not None
    node, other = followers(net)
    client = Script(net, 0, node)
    client.acquire()
    client.release(1)
    Script(net, 1, other).inspect()
    net.nodes[other].crash()
    net.nodes[other].start()
    net.run_for(1000)
    again = Script(net, 2, other)
    again.inspect()
    session = Session(node, 1, client.client.number)
    net.transmit(node, leader.id, Forward(session, Acquire(1, "a", 5000, 0), leader.core.raft.term))
    net.run_for(10)
    return again.inspect()[1]


@pytest.mark.parametrize(
    ("mutant", "story", "right", "wrong"),
    [
        ("keys-cut-short", another_key("x" * 100 + "1", "x" * 100 + "2"), "ok", "fail"),
        ("keys-without-case", another_key("Straße", "STRASSE"), "ok", "fail"),
        ("lease-in-16-bits", a_lease_of_minutes, 1, None),
        ("short-lease-behind-long", leases_of_an_hour_and_a_second, None, 2),
        ("queue-sorted-as-text", eleven_come, [*range(2, 12)], [10, 11, *range(2, 10)]),
        ("snapshot-first-page", two_thousand_locks, "fail", "ok"),
        ("countdown-ended-by-key", handed_over, None, 2),
        ("wakes-who-leaves", lease_and_patience_end_together, "ok", "fail"),
        ("owners-not-in-snapshot", all_restart_behind_a_ghost, None, 1),
        ("serves-earlier-terms", a_release_of_an_earlier_term, ("fail", 1), ("fail", None)),
        ("forgets-request-numbers", a_late_copy_of_an_acquire, None, 2),
    ],
)
def test_clients_see_it(mutant: str, story: Callable[[type[Core]], Any], right: Any, wrong: Any) -> None:
    assert story(Core) == right
    assert story(MUTANTS[mutant].core_type) == wrong


# ---- what nodes say to each other


class Rafts:
    """Nodes whose disks take no time. What is said arrives at once, or never."""

    def __init__(self, raft_type: type[Raft], size: int) -> None:
        self.now = 0
        members = Members.of_voters({f"n{number}": "" for number in range(1, size + 1)})
        self.all = {id: raft_type(id, members, lambda _: 0, 0, PersistentState(), Timing()) for id in members.voters}

    def talk(self, *ids: str, deaf: str = "") -> None:
        """Let these nodes talk until they have nothing to say; the one that is `deaf` hears of no entries."""
        waiting = True
        while waiting:
            waiting = False
            for id in ids:
                out = self.all[id].collect()
                if out.persist is not None:
                    self.all[id].persisted(self.now, out.persist)
                    waiting = True
                for target, message in [*out.now, *out.after_persist]:
                    if target in ids and not (target == deaf and isinstance(message, Append)):
                        self.all[target].receive(self.now, id, message)
                        waiting = True

    def elect(self, id: str, *others: str, deaf: str = "") -> Raft:
        """The node first gives up leading, or learns the term, where it has to."""
        raft = self.all[id]
        for _ in range(4):
            self.now += 3000 * MS
            raft.tick(self.now)
            self.talk(id, *others, deaf=deaf)
            if raft.role is Role.LEADER:
                return raft
        raise AssertionError(f"{id} was not elected")


def two_leaders_change_the_members(raft_type: type[Raft]) -> Any:
    """Each of two leaders in a row removes another node of four. Do both agree on what is committed?"""
    net = Rafts(raft_type, 4)
    first = net.elect("n1", "n2", "n3", "n4")
    first.propose_members(first.members.without("n4"))  # nobody hears of it
    third = net.elect("n3", "n2", "n4", deaf="n2")
    third.propose_members(third.members.without("n1"))
    net.talk("n3", "n4")
    net.elect("n1", "n2")
    both = range(1, min(first.commit, third.commit) + 1)
    return [first.log.term_at(index) for index in both] == [third.log.term_at(index) for index in both]


def a_late_vote(raft_type: type[Raft]) -> Any:
    """A vote comes when the next election has begun. Does it count?"""
    raft = Rafts(raft_type, 3).all["n1"]
    for now in (3000 * MS, 6000 * MS):
        raft.tick(now)
        raft.receive(now, "n2", VoteReply(raft.term + 1, True, pre=True))
        out = raft.collect()
        assert out.persist is not None
        raft.persisted(now, out.persist)
    assert raft.term == 2
    raft.receive(6000 * MS, "n2", VoteReply(1, True, pre=False))
    return raft.role


def a_late_append(raft_type: type[Raft]) -> Any:
    """A follower has confirmed three entries when a copy of the append with the first one comes. How many has it?"""
    raft = Rafts(raft_type, 3).all["n1"]
    entries = (Entry(1, 1, Noop()), Entry(2, 1, Grant("a", 1000)), Entry(3, 1, Grant("b", 1000)))
    for some in (entries[:1], entries, entries[:1]):
        raft.receive(0, "n2", Append(1, 0, 0, some, 0, 1))
    return raft.log.last_index


def a_snapshot_from_two_leaders(raft_type: type[Raft]) -> Any:
    """The leader dies when half of its snapshot is sent, and the next one sends its own. What does the node have?"""
    net = Rafts(raft_type, 3)
    raft = net.all["n1"]
    told = 0
    for term, leader, index, chunks in ((1, "n2", 10, 3), (2, "n3", 20, 100)):
        state = pack_state(LockTable({f"k{n}": Hold(index + n, 1000) for n in range(9)}, index + 10), {}, Owners())
        snapshot = Snapshot(index, term, raft.members, state)
        data = encode(snapshot)
        for _ in range(chunks):
            raft.receive(0, leader, SnapshotChunk(term, index, told, len(data), data[told : told + 40], 1))
            reply = raft.collect().after_persist[-1][1]
            assert isinstance(reply, SnapshotReply)
            told = reply.received
            if told == len(data):
                break
    return raft.take_restored() == snapshot


@pytest.mark.parametrize(
    ("mutant", "story", "right", "wrong"),
    [
        ("changes-too-early", two_leaders_change_the_members, True, False),
        ("counts-late-votes", a_late_vote, Role.CANDIDATE, Role.LEADER),
        ("cuts-behind-appends", a_late_append, 3, 1),
        ("mixes-snapshots", a_snapshot_from_two_leaders, True, False),
    ],
)
def test_nodes_see_it(mutant: str, story: Callable[[type[Raft]], Any], right: Any, wrong: Any) -> None:
    assert story(Raft) == right
    assert story(MUTANTS[mutant].core_type.raft_type) == wrong
