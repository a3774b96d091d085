"""The faults that run declared commands or upgrade nodes, on a place that only records what it is asked."""

from types import SimpleNamespace

import pytest

from cluster.errors import PlaceError
from cluster.places.base import ProcessState
from cluster.systems.base import NodeStatus
from nemesis.faults.commands import CommandedMembership, Commands
from nemesis.faults.leader_transfers import Transfers
from nemesis.faults.processes import ProcessOwners, Upgrades
from nemesis.injector import Skipped
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec

NODES = ("n1", "n2", "n3")


class Containers:
    nodes, system = NODES, SimpleNamespace()

    def __init__(self, **codes):
        self.codes, self.ran, self.dead, self.old, self.leader, self.term = codes, [], set(), set(NODES), "n2", 1

    async def run_command(self, name, inside, about):
        self.ran.append((name, inside, about))
        if name == "transfer":
            self.leader, self.term = about, self.term + 1
        self.dead |= {about} if name == "remove-member" else set()
        return self.codes.get(name.replace("-", "_"), 0), "output"

    async def probe_leader(self, node, timeout):
        return NodeStatus(node, 0, self.term, node == self.leader, None)

    def leader_probe_problem(self):
        return None

    async def state(self, node):
        return ProcessState.DEAD if node in self.dead else ProcessState.RUNNING

    async def account(self, node):
        return f"{node} exited with code 0; log"

    async def start_node(self, node):
        self.dead.discard(node)

    async def stop_node(self, node):
        self.dead.add(node)

    def upgrade_of(self, node):
        return ("old", "new") if node in self.old else None

    def upgrade_node(self, node):
        assert node in self.dead
        self.old.remove(node)


async def prepared(injector, target, **options):
    spec = FaultSpec(injector.kind, target, options=tuple(options.items()))
    return await injector.prepare(PlannedFault("f1", spec, 0, 1, "seed"))


@pytest.mark.parametrize(
    ("code", "outcome", "counts"), [(0, "success", True), (1, "success", False), (1, "any", True), (127, "any", False)]
)
async def test_a_command_counts_only_if_it_ran(code, outcome, counts):
    place = Containers(compact=code)
    injector = Commands(place, NODES, ProcessOwners())
    fault = await prepared(injector, "leader", name="compact", outcome=outcome)
    try:
        took_effect = bool(await injector.apply(fault))
    except Skipped:
        took_effect = False
    assert (took_effect, place.ran) == (counts, [("compact", "n2", "n2")])


async def test_a_node_that_a_command_ends_is_not_restarted():
    place = Containers()
    injector = Commands(place, NODES, ProcessOwners())
    await injector.apply(fault := await prepared(injector, ("n1",), name="compact"))
    place.dead.add("n1")
    await injector.undo(fault)
    assert place.dead == {"n1"}


@pytest.mark.parametrize(("target", "inside"), [("n3", "n2"), ("n2", "n1")])
async def test_a_member_is_removed_and_added_by_a_node_that_stays(target, inside):
    place = Containers()
    injector = CommandedMembership(place, NODES, ProcessOwners())
    await injector.apply(fault := await prepared(injector, (target,)))
    await injector.undo(fault)
    await injector.undo(fault)
    assert (place.ran, place.dead) == ([("remove-member", inside, target), ("add-member", inside, target)], set())


async def test_a_member_that_cannot_be_added_again_is_not_healed():
    injector = CommandedMembership(Containers(add_member=1), NODES, ProcessOwners())
    await injector.apply(fault := await prepared(injector, ("n1",)))
    with pytest.raises(PlaceError):
        await injector.undo(fault)


async def test_a_transfer_runs_in_the_leader():
    injector = Transfers(place := Containers(), NODES)
    await injector.apply(await prepared(injector, ("n3",)))
    assert place.ran == [("transfer", "n2", "n3")]


async def test_each_node_is_upgraded_once():
    injector = Upgrades(place := Containers(), NODES, ProcessOwners())
    for _ in NODES:
        await injector.apply(fault := await prepared(injector, "one"))
        await injector.undo(fault)
    assert (place.old, place.dead) == (set(), set())
    with pytest.raises(Skipped):
        await prepared(injector, "one")
