"""Races that are written as steps, by a search or by a user."""

import random
from dataclasses import replace

import pytest

from fencepost.campaigns.locktest.periods.modes import COMPOSED
from nemesis.spec import validate
from nemesis.walk import race_steps
from nemesis.walk.move_names import is_move, kinds_of, name_of
from nemesis.walk.race_scripts import MEASURING, SCRIPTS
from nemesis.walk.race_variations import Variations
from tests.nemesis.cached_store import Service
from tests.nemesis.walked_cluster import Cluster


def drawn(count, kinds=COMPOSED.main, seed=0):
    variations = Variations(list(SCRIPTS.values()), kinds, random.Random(seed))
    return [race_steps.text_of(race) for race in (variations.draw() for _ in range(count)) if race]


def walked(*moves, size=3, seconds=1, **terms):
    return Cluster(size, probed=True, **terms).walked(COMPOSED.main, seconds, steps="races", moves=moves)


def faults(cluster):
    return [entry for entry in cluster.log if entry.removeprefix("end ") not in ("delay", "disk-slow", "read back")]


@pytest.mark.parametrize(
    ("runs", "cannot"),
    [
        ("pause leader > kill others", "pause leader > kill all"),
        ("partition leader > kill leader", "kill leader > partition leader"),
        ("kill leader > end kill leader > kill leader", "kill leader > kill leader"),
        ("kill leader > end kill leader", "kill leader > end kill others"),
        ("stall leader > kill follower", "kill follower > stall leader"),
        ("disk-stall others > power-cut follower", "disk-stall others > kill follower"),
        (
            "disk-stall others > power-cut all > end disk-stall others > end power-cut all",
            "disk-stall others > power-cut all > end power-cut all",
        ),
        ("pause leader > await successor > kill voters", "pause leader > kill voters"),
        ("pause leader > await successor > await grant", "pause leader > await successor > await successor"),
        ("stop follower > end stop follower > promote follower", "stop follower > promote follower"),
        ("partition follower", "partition all"),
        ("kill leader > wait 10-20%", "kill leader > wait 10"),
        ("kill leader > rate low", "kill leader > end rate low"),
        ("rush leader > kill leader", "rush leader"),
        ("kill leader > rush follower", "kill leader > rush all"),
    ],
)
def test_only_steps_that_can_run_in_their_order_are_a_move(runs, cannot):
    assert is_move(runs)
    assert not is_move(cannot)


@pytest.mark.parametrize(
    ("move", "name"),
    [
        ("rate full > pause leader > wait 30% > kill others+ask", "pause leader > kill others"),
        ("kill leader > await grant > kill others > rush leader", "restart-voters"),
        ("stop leader > wait 5ms > end stop leader > stop leader", "stop leader > end stop leader > stop leader"),
        ("promote-straggler", "promote-straggler"),
        ("deliver-late+ask", "deliver-late"),
    ],
)
def test_a_race_is_named_by_its_faults_and_their_roles(move, name):
    assert name_of(move) == name


def test_each_role_gets_its_fault_and_the_rest_are_healed_in_reverse():
    cluster = walked("partition leader > await successor > pause successor > kill voters > end partition leader")
    targets = [spec.target for spec in cluster.specs if spec.fault in ("partition", "pause", "kill")]
    assert targets == [("n1",), ("n2",), ("n3",)]
    assert faults(cluster) == ["partition", "pause", "kill", "end partition", "end kill", "end pause"]


def test_no_node_restarts_on_a_stalled_disk():
    assert faults(walked("disk-stall leader > power-cut leader"))[2:] == ["end disk-stall", "end power-cut"]


@pytest.mark.parametrize(("time", "first"), [("30%", MEASURING), ("30ms", "kill leader > wait 30ms")])
def test_an_election_is_measured_before_a_share_of_it_is_waited(time, first):
    assert walked(f"kill leader > wait {time}").moves[0] == first


@pytest.mark.parametrize(("role", "failover_s", "is_served"), [("leader", 20, True), ("others", 1, False)])
def test_a_race_waits_long_only_for_a_healthy_majority(role, failover_s, is_served):
    cluster = walked(f"kill {role} > await grant", failover_s=failover_s)
    assert ({"n2", "n3"} in cluster.groups) == is_served
    assert cluster.silence_s < failover_s + 10


def test_only_a_node_that_is_away_stays_drained_while_a_cue_is_awaited():
    cluster, hushed = Cluster(probed=True), []
    cluster.hush = lambda nodes: hushed.append(set(nodes))
    cluster.walked(COMPOSED.main, 1, steps="races", moves=["drain all > kill leader > await grant"])
    assert hushed == [{"n1", "n2", "n3"}, {"n1"}, set()]


@pytest.mark.parametrize("size", [3, 5])
def test_any_composed_race_makes_valid_faults_and_leaves_the_cluster_whole(size):
    races = drawn(40, seed=size)
    cluster = walked(*races, size=size, seconds=300)
    assert set(cluster.moves) >= set(races)
    timed = {replace(spec, at_ns=0, for_ns=10**9) for spec in cluster.specs}
    assert not [problem for spec in timed for problem in validate(spec, cluster.nodes, 10**11)]
    assert {len(nodes) for nodes, _ in cluster.asked} == {size}
    assert not cluster.given_up


def test_variations_can_be_replayed_and_skipped_and_have_every_fault_in_every_role():
    races = drawn(3000)
    assert all(is_move(race) and is_move(name_of(race)) for race in races)
    made = {(step.verb, step.argument) for race in races for step in race_steps.faults_of(race_steps.parse(race))}
    assert made == {(kind, role) for kind, roles in race_steps.FAULTS.items() for role in roles}
    assert races[:20] == drawn(100)[:20]


@pytest.mark.parametrize("kinds", [{"kill"}, {"pause", "partition"}, {"disk-full"}])
def test_variations_have_only_the_named_kinds(kinds):
    assert set().union(*map(kinds_of, drawn(100, kinds))) == kinds & set(race_steps.FAULTS)


def test_the_node_that_a_race_hit_is_asked_although_it_did_not_lead():
    service = Service().walked("pause follower+ask")
    (node,) = next(spec.target for spec in service.specs if spec.fault == "pause")
    refused = [one.node for one in service.events if (one.f, one.type) == ("acquire", "fail")]
    assert refused[-1] == node


@pytest.mark.parametrize(
    ("move", "asks_deposed", "asked"),
    [
        ("lose-new-leader", True, [{"n1", "n3"}]),
        ("kill leader > await service", True, [{"n2", "n3"}]),
        ("kill leader > await service", False, []),
        ("kill leader > await service > wait 0ms", True, []),
        ("kill all > await grant", True, []),
    ],
)
def test_the_nodes_that_serve_at_the_end_of_a_race_are_asked_before_the_others_return(move, asks_deposed, asked):
    cluster = Cluster(probed=True).walked(COMPOSED.main, 1, steps="races", moves=[move], asks_deposed=asks_deposed)
    assert [nodes for nodes, up in cluster.asked if len(up) < 3] == asked
