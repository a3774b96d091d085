"""What becomes of clients' requests, and of their grants, when leaders die."""

from __future__ import annotations

import asyncio

import pytest

from cluster.node.client import Client, Reply
from cluster.node.core import Core
from cluster.node.log_commands import Confirm
from cluster.node.protocol import Ack, Answer, GrantedTo
from cluster.node.wire import frame
from tests.cluster.node.scripted import Script, cluster, followers
from tests.cluster.node.simulated import SimulatedClient, SimulatedCluster
from tests.fuzz.targets import FakeTransport
from tests.patience import HOUR_MS


class Load:
    """Clients of `nodes` that acquire one key after another for an hour, until one isn't granted or all stop."""

    def __init__(self, net: SimulatedCluster, nodes: list[str], clients: int = 12) -> None:
        self.net = net
        self.outcomes: list[str] = []
        #: Every token that a client was told of.
        self.known: set[int] = set()
        self.goes_on = True
        for process in range(clients):
            self._acquire(Knowing(net, process, nodes[process % len(nodes)], self.known), 0)

    def _acquire(self, client: SimulatedClient, turn: int) -> None:
        def then(type: str, _: int | None) -> None:
            self.outcomes.append(type)
            if type == "ok" and self.goes_on:
                self._acquire(client, turn + 1)

        client.acquire(f"{client.number}-{turn}", HOUR_MS, 0, then)


class Knowing(SimulatedClient):
    def __init__(self, net: SimulatedCluster, process: int, node: str, known: set[int]) -> None:
        super().__init__(net, process, node)
        self._known = known

    def on_answer(self, answer: Answer) -> None:
        if isinstance(answer, GrantedTo):
            self._known.add(answer.token)
        super().on_answer(answer)


def held(net: SimulatedCluster) -> set[int]:
    """The tokens that hold keys."""
    core = net.await_leader().core
    assert core is not None
    return {hold.token for hold in core.table.held.values()}


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("snapshot_every", [20, 1000])
@pytest.mark.parametrize("size", [1, 3, 5])
def test_a_leader_that_dies_leaves_no_lock_that_nobody_knows_of(size: int, snapshot_every: int) -> None:
    """Killed ten times under load, with leases of an hour; its own clients' grants are settled like all others."""
    known: set[int] = set()
    net = SimulatedCluster(size, seed=size, snapshot_every=snapshot_every)
    net.await_leader()
    for _ in range(10):
        load = Load(net, list(net.nodes))
        net.run_for(net.random.randrange(5, 60))
        leader = net.await_leader()
        leader.crash()
        load.goes_on = False
        net.run_for(1000)
        leader.start()
        net.run_for(4000)
        known |= load.known
        assert held(net) <= known
    assert len(known) > 100


@pytest.mark.parametrize("seed", range(8))
def test_clients_of_nodes_that_live_learn_what_became_of_their_requests(seed: int) -> None:
    net = cluster(3 + 2 * (seed % 2), seed=seed)
    load = Load(net, followers(net))
    net.run_for(20 + seed)
    net.await_leader().crash()
    load.goes_on = False
    net.run_for(1900)
    assert len(load.outcomes) > 20
    assert "info" not in load.outcomes
    assert len(held(net)) == load.outcomes.count("ok")


def test_a_release_is_answered_though_its_leader_died() -> None:
    outcomes = set()
    for delay in range(12):
        net = cluster(seed=delay)
        holder = Script(net, 0, followers(net)[0])
        assert holder.acquire(lease_ms=HOUR_MS) == ("ok", 1)
        holder.client.release("a", 1, holder._then)
        net.run_for(delay)
        net.await_leader().crash()
        type, _ = holder.wait()
        assert (type, held(net)) in (("ok", set()), ("fail", {1}))
        outcomes.add(type)
    assert outcomes == {"ok", "fail"}


def test_a_client_that_left_before_it_was_told_leaves_nothing_whoever_leads() -> None:
    for delay in range(0, 16, 2):
        net = cluster(seed=delay)
        leader, node = net.await_leader(), followers(net)[0]
        ghost = Script(net, 0, node)
        ghost.queue(lease_ms=HOUR_MS, wait_ms=0)
        net.run_for(delay)
        leader.crash()
        ghost.client.close()
        net.run_for(4000)
        assert held(net) <= set(ghost.client._tokens.values())


def test_a_request_for_a_leader_of_another_term_is_not_served() -> None:
    """It waited on a link, and its client was told meanwhile that it had no effect."""
    net = cluster()
    old, node = net.await_leader(), followers(net)[0]
    late = Script(net, 0, node)
    net.cuts |= {(node, old.id)}
    late.queue(lease_ms=HOUR_MS, wait_ms=0)
    net.run_for(10)
    assert old.core is not None
    old.input(lambda core: core.raft.transfer(next(n for n in followers(net) if n != node)))
    assert late.wait() == ("fail", None)
    while net.await_leader() is not old:
        net.await_leader().input(lambda core: core.raft.transfer(old.id))
        net.run_for(100)
    net.cuts.clear()
    net.run_for(500)
    assert Script(net, 1, old.id).inspect() == ("ok", None)
    assert isinstance(old.core, Core)
    assert old.core.table.last_token == 0


def test_grants_that_are_acknowledged_together_are_confirmed_by_one_entry() -> None:
    """Clients of the leader itself. One has left by then: its grant is released, and not confirmed."""
    net = cluster()
    home = net.await_leader()
    clients = [Script(net, number, home.id).client for number in range(5)]
    outcomes: list[str] = []
    for client in clients:
        client.acknowledges = False
        client.acquire(str(client.number), HOUR_MS, 0, lambda type, _: outcomes.append(type))
    net.run_for(100)
    assert home.core is not None
    told = {owned.origin.session.number: token for token, owned in home.core.owners.open()}

    def acknowledge(core: Core) -> None:
        for client in clients:
            core.request(net.now, client.number, Ack(1, told[client.number]))
        core.gone(net.now, clients[0].number)

    home.input(acknowledge)
    net.run_for(100)
    assert outcomes == ["ok"] * 4
    tokens = tuple(told[client.number] for client in clients[1:])
    assert [one.command for one in net.committed if isinstance(one.command, Confirm)] == [Confirm(tokens)]
    assert held(net) == set(tokens)


def test_who_knows_its_token_releases_the_lock_at_another_node() -> None:
    """Its own node has died after it passed the acknowledgement on, and before it could answer."""
    net = cluster()
    home, other = followers(net)
    client = Script(net, 0, home)
    client.queue(lease_ms=HOUR_MS, wait_ms=0)
    leader = net.await_leader()
    net.run_until(lambda: bool(client.client._tokens))
    net.cuts.add((leader.id, home))
    net.run_for(50)
    net.nodes[home].crash()
    assert client.wait() == ("info", None)
    net.run_for(5000)
    [token] = held(net)
    assert client.client._tokens == {1: token}
    assert Script(net, 1, other).release(token) == ("ok", None)
    assert held(net) == set()


async def test_who_loses_its_node_still_knows_the_token_it_was_told_of() -> None:
    client = Client(1.0)
    client.connection_made(FakeTransport())
    asking = asyncio.create_task(client.acquire("a", HOUR_MS))
    await asyncio.sleep(0)
    client.data_received(frame(GrantedTo(1, 7)))
    client.connection_lost(None)
    assert await asking == Reply("info", token=7, error="connection-lost")
