"""What a fault reaches of the services beside the nodes, and what it tells the checker."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from cluster.container_spec import Role, Tier
from cluster.places.base import ProcessState
from nemesis import schedule
from nemesis.exit_watcher import ExitWatcher
from nemesis.faults.clocks import EXACT
from nemesis.faults.registry import built_in
from nemesis.injector import evidence_budget_s
from nemesis.spec import FaultSpec
from tests.nemesis.dead_place import Dead

MEMBERS = ("e1", "e2", "e3")


class Place:
    nodes = ("n1", "n2", "n3")
    system = None
    tiers = (
        Tier(Role.COORDINATION, MEMBERS, is_backend=True),
        Tier(Role.BALANCER, ("pool",), is_backend=True),
        Tier(Role.OTHER, ("db",), is_backend=True),
        Tier(Role.OTHER, ("ui",)),
    )

    async def state(self, node):
        return ProcessState.RUNNING


async def prepared(kind, **fields):
    (planned,) = schedule.plan([FaultSpec(kind, at_ns=0, for_ns=10**9, **fields)], 1, 10**10)
    return await next(one for one in built_in(Place(), EXACT) if one.kind == kind).prepare(planned)


@pytest.mark.parametrize("target", ["n1", "db"])
async def test_all_links_include_those_to_backends_only(target):
    cuts = (await prepared("stall", target=(target,))).detail["cuts"]
    assert all(target in link for link in cuts)
    assert {end for link in cuts for end in link} == {*Place.nodes, *MEMBERS, "pool", "db"}


@pytest.mark.parametrize(
    ("links", "outage"),
    [
        ("n1-n2", None),
        ("n1-db", False),
        ("n1-db db-n2", True),
        ("pool-db", True),
        ("e1-e2 e1-e3", False),
        ("e1-e2 e1-e3 e2-e3", True),
    ],
)
async def test_links_are_an_outage_if_every_node_may_feel_them(links, outage):
    cuts = tuple(tuple(link.split("-")) for link in links.split())
    assert (await prepared("reset", cuts=cuts)).detail.get("outage") is outage


@pytest.mark.parametrize(("target", "outage"), [("n1", False), ("e1", False), ("db", True)])
async def test_all_links_of_a_minority_are_no_outage(target, outage):
    assert (await prepared("stall", target=(target,))).detail["outage"] is outage


@pytest.mark.parametrize("kind", ["stall", "disk-stall"])
@pytest.mark.parametrize(("hit", "until", "budget_s"), [("e1", (), 12), ("n2", (), 3), ("e1", ("step",), 3)])
async def test_an_idle_store_has_the_whole_fault_to_show_its_effect(kind, hit, until, budget_s):
    fault = await (prepared(kind, cuts=(("n1", hit),)) if kind == "stall" else prepared(kind, target=(hit,)))
    fault = replace(fault, explicit=replace(fault.explicit, for_ns=12 * 10**9, until=until))
    assert evidence_budget_s(fault, 3) == budget_s


@pytest.mark.parametrize(("target", "stores"), [("e1", [list(MEMBERS)]), ("pool", None), ("ui", None)])
async def test_the_detail_has_all_members_of_a_store(target, stores):
    assert (await prepared("kill", target=(target,))).detail.get("stores") == stores


@pytest.mark.parametrize(("target", "hit", "outage"), [(("db",), ("db",), False), ("all", Place.nodes, None)])
async def test_a_stores_clock_is_shifted_only_by_name_and_is_no_outage(target, hit, outage):
    fault = await prepared("clock", target=target, options=(("clock", "wall"), ("jump", 10**9)))
    assert (fault.targets, fault.detail.get("outage")) == (hit, outage)


@pytest.mark.parametrize(
    ("kind", "target", "exits", "starts"),
    [("power-cut", "db", ["db"], 0), ("disk-stall", "db", ["db"], 1), ("delay", "db", [], 0), ("kill", "ui", [], 0)],
)
async def test_a_backend_must_stay_up_after_a_fault_of_its_process_or_disk(kind, target, exits, starts):
    place, seen = Dead(), []
    place.tiers = Place.tiers
    healed = [SimpleNamespace(id="f1", kind=kind, targets=(target,))]
    await ExitWatcher(place, (), lambda *_, value: seen.append(value["node"]), list, healed=lambda _: healed).look()
    assert (seen, place.starts) == (exits, starts)
