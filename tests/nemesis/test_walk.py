"""The walk's decisions, on a model cluster."""

from dataclasses import replace

import pytest

from nemesis.spec import validate
from nemesis.walk.decks import DECKS
from nemesis.walk.moves import MOVES
from nemesis.walk.situations import LEAVES
from tests.nemesis.walked_cluster import PATIENCE_S, Cluster


def test_the_service_sets_the_pace():
    fast, slow = (Cluster(failover_s=seconds).walked(seconds=400) for seconds in (0.2, 30))
    assert len(fast.specs) > 10 * len(slow.specs)
    assert any(len(group) == 2 for group in slow.groups)


def test_faults_meet_a_burst_and_nodes_return_under_little_load():
    cluster = Cluster().walked(("partition",), seconds=300, situations=["partition+busy+behind+leads"] * 300)
    assert not any(cluster.struck_in_lull)
    assert all(cluster.healed_in_lull)


@pytest.mark.parametrize("size", [3, 5])
def test_a_bare_majority_is_asked_through_each_of_its_nodes(size):
    asked = Cluster(size).walked().asked[2:]
    assert len(asked) > 10
    assert all(nodes == up and len(up) == size // 2 + 1 for nodes, up in asked)


def test_a_session_lock_is_read_back_between_a_return_and_the_next_outage():
    cluster = Cluster().walked(("pause",), steps="single", outages_end_locks=True)
    assert sum(len(nodes) == 3 for nodes, _ in cluster.asked) == len(cluster.specs) - 1


def test_no_fault_follows_a_suspect_key():
    class Damaged(Cluster):
        def read_back(self, nodes):
            self.has_suspect, self.faults_then = True, len(self.specs)

    cluster = Damaged().walked(seconds=1000)
    assert (len(cluster.specs), cluster.now_s < 30) == (cluster.faults_then, True)


def test_a_cut_outlasts_the_failover_and_the_lease():
    assert len(Cluster(failover_s=5).walked(("partition",), 60, steps="relays", lease_s=15).specs) == 3


def test_a_relay_keeps_hitting_the_node_with_the_latest_writes_without_a_probe():
    cluster = Cluster().walked(("partition",), seconds=60, steps="relays")
    hit = [hit for hit, _ in cluster.strikes]
    assert len(hit) > 15
    assert all(len(first | second | third) == 3 for first, second, third in zip(hit, hit[1:], hit[2:], strict=False))
    assert all(len(group) == 2 for group in cluster.groups[1:-1])


def test_only_a_power_cut_ends_a_node_whose_disk_is_slow():
    cluster = Cluster().walked(("kill", "power-cut", "disk-error", "disk-slow"), seconds=600, steps="single")
    assert {spec.fault for spec, (_, slow) in zip(cluster.specs, cluster.strikes, strict=True) if slow} == {"power-cut"}


def test_a_node_restarts_again_after_it_has_recovered_from_an_interrupted_write():
    specs = Cluster().walked(("kill", "partition", "power-cut", "disk-stall"), seconds=900, steps="relays").specs
    faults = [(spec.fault, set(spec.target)) for spec in specs]
    interrupted = [
        (at + 3, nodes)
        for at, (kind, nodes) in enumerate(faults[:-3])
        if kind == "disk-stall" and faults[at + 1][0] == "partition" and faults[at + 2] == ("power-cut", nodes)
    ]
    assert len(interrupted) > 5
    assert all(faults[at][0] == "kill" and faults[at][1] >= nodes for at, nodes in interrupted)


def test_slow_links_include_those_between_the_nodes_that_hold_the_election():
    specs = Cluster().walked(("kill", "delay")).specs
    assert min(len(spec.target) for spec in specs if spec.fault == "delay") >= 2


def test_a_rare_kind_takes_few_steps_from_a_frequent_one():
    drawn = [spec.fault for spec in Cluster().walked(("kill", "stop"), seconds=300, steps="single").specs]
    assert drawn.count("kill") > 4 * drawn.count("stop") > 0


def test_the_seed_decides_the_faults():
    first, again, other = (Cluster().walked(seed=seed).specs for seed in (1, 1, 2))
    assert first == again != other
    assert {len(spec.target) for spec in Cluster().walked(steps="crashes").specs} == {1, 3}


def test_each_majority_serves_in_turn_without_a_recovery_between_them():
    groups = Cluster().walked().groups
    turns = (groups[start : start + 3] for start in range(len(groups)))
    assert any(len({frozenset(group) for group in turn if len(group) == 2}) == 3 for turn in turns)


def test_the_only_node_with_the_latest_writes_restarts_before_the_first_one_returns():
    strikes = Cluster().walked(seconds=300).strikes
    assert any((len(hit), len(out)) == (1, 2) for hit, out in strikes)
    assert all(hit.isdisjoint(out) for hit, out in strikes)


def test_most_relays_bring_the_first_node_back_to_an_election():
    cluster = Cluster(probed=True).walked(seconds=600, steps="relays")
    turns = zip(cluster.leaders, cluster.strikes, cluster.strikes[1:], strict=False)
    on_leader = [hit == {leader} for leader, (hit, out), (_, out_next) in turns if out and out_next == hit]
    assert sum(on_leader) > 0.75 * len(on_leader) > 10


def test_one_of_five_nodes_may_stay_away_for_several_epochs():
    groups = Cluster(5).walked().groups
    assert any(len(set().union(*groups[start : start + 4])) == 4 for start in range(len(groups) - 4))


def test_rotations_are_short_chains_without_further_restarts():
    strikes = Cluster(5).walked(seconds=70, steps="rotations").strikes
    assert {len(hit) for hit, _ in strikes} == {1}
    assert [len(out) for _, out in strikes[:15]] == [0, 1, 2, 2, 2] * 3


def test_none_of_five_nodes_stays_away_for_more_than_four_epochs():
    away = [out for _, out in Cluster(5).walked(("partition",), seconds=600, steps="relays").strikes]
    assert len(away) > 100
    assert not any(set.intersection(*away[start : start + 5]) for start in range(len(away) - 5))


@pytest.mark.parametrize(("quorum", "marks"), [(None, [True, True]), ("shrinks", []), ("fixed", [None, None])])
def test_a_stall_after_a_swap_keeps_its_faults_until_it_can_be_judged(quorum, marks):
    cluster = Cluster(shrinks=True).walked(("partition",), steps="relays", quorum=quorum)
    assert [value.get("after_swap") for event, value in cluster.given_up if event == "no-failover"] == marks
    assert (cluster.silence_s > 2 * PATIENCE_S) == (quorum != "shrinks")


@pytest.mark.parametrize("quorum", [None, "fixed"])
def test_a_majority_that_stalls_keeps_its_fault_for_a_second_wait(quorum):
    class NeedsAllNodesLater(Cluster):
        async def inject(self, planned):
            self.failover_s = 10**6 if len(self.specs) >= 3 else 1
            return await super().inject(planned)

        async def heal(self, fault):
            await super().heal(fault)
            self.failover_s = self.failover_s if self.active else 1

    cluster = NeedsAllNodesLater().walked(("partition",), 1000, steps="relays", quorum=quorum)
    assert [value.get("again") for event, value in cluster.given_up if event == "no-failover"] == [None, True]
    assert cluster.silence_s > 2 * PATIENCE_S


@pytest.mark.parametrize("exits", [False, True])
def test_a_dead_cluster_ends_the_walk_once_the_silence_of_its_living_nodes_is_on_record(exits):
    cluster = Cluster(survives=4, exits=exits).walked(seconds=1000)
    assert len(cluster.specs) <= 6
    event, value = cluster.given_up[-1]
    assert (event, len(value["nodes"])) == ("no-recovery", 3 - exits)


@pytest.mark.parametrize("size", [3, 5])
def test_every_kind_is_drawn_with_valid_targets_and_options(size):
    cluster = Cluster(size, failover_s=0).walked(MOVES, seconds=120, steps="single").walked(MOVES)
    assert {spec.fault for spec in cluster.specs} == set(MOVES)
    # A file names a bridge of three nodes by its cuts.
    named = (spec for spec in cluster.specs if (size, spec.shape) != (3, "bridge"))
    timed = {replace(spec, at_ns=0, for_ns=10**9) for spec in named}
    assert not [problem for spec in timed for problem in validate(spec, cluster.nodes, 10**11)]


def test_a_walk_records_which_nodes_did_not_come_back():
    ((event, value),) = Cluster(survives=1).walked(steps="single", seed=3).given_up[-1:]
    assert (event, value["nodes"], value["ms"]) == ("no-recovery", ["n1", "n2", "n3"], 1000 * PATIENCE_S)


def test_single_steps_never_take_two_nodes_away():
    assert all(len(hit | out) == 1 for hit, out in Cluster().walked(steps="single").strikes)


def test_a_walk_that_measures_a_failover_takes_each_node_away_until_the_others_serve():
    cluster = Cluster(failover_s=30).walked(steps="failovers", seconds=1)
    assert len({frozenset(group) for group in cluster.groups if len(group) == 2}) == len(cluster.specs) == 3


def test_each_kind_comes_once_before_any_is_repeated():
    kinds = "kill", "pause", "partition"
    for seed in range(5):
        assert {spec.fault for spec in Cluster().walked(kinds, 30, seed, "single").specs[:3]} == set(kinds)


def test_a_clock_jumps_before_a_kill_takes_its_node_away():
    for seed in range(5):
        assert [spec.fault for spec in Cluster().walked(("kill", "clock"), 5, seed).specs[:2]] == ["clock", "kill"]


@pytest.fixture
def no_restarts(monkeypatch):
    monkeypatch.setitem(DECKS, "relays", replace(DECKS["relays"], restarts=(0,)))


@pytest.mark.parametrize(
    ("situation", "expected"),
    [
        ("pause+flooded+ahead+leads", ["pause", "120 writes", "partition", "16 writes", "end pause"]),
        ("pause+busy+behind", ["pause", "16 writes", "read back", "partition", "16 writes"]),
        ("kill+flooded+behind+leads", ["partition", "120 writes", "kill", "end partition", "read back"]),
    ],
)
@pytest.mark.usefixtures("no_restarts")
def test_a_situation_decides_how_a_node_leaves_and_returns(situation, expected):
    cluster = Cluster().walked(LEAVES, 10, steps="relays", situations=[situation, "partition+busy+behind+leads"])
    assert cluster.log[:5] == expected


@pytest.mark.usefixtures("no_restarts")
def test_keys_are_read_back_both_before_and_after_the_leases_end():
    cluster = Cluster().walked(LEAVES, 1, steps="relays", situations=["pause+busy+behind+leads"], lease_s=5)
    assert cluster.log[:5] == ["pause", "16 writes", "read back", "read back", "pause"]


@pytest.mark.usefixtures("no_restarts")
def test_no_burst_meets_a_node_that_must_stay_ahead():
    situations = ["pause+flooded+ahead+leads"] + ["pause+busy+behind+leads"] * 2
    assert Cluster().walked(LEAVES, 20, steps="relays", situations=situations).struck_in_lull[:3] == [True, True, False]


def test_most_cuts_resume_promptly_and_each_says_so():
    specs = Cluster().walked(("partition",), 300, steps="relays").specs
    assert sum(spec.given().get("resume") == "prompt" for spec in specs[:100]) == 80


@pytest.mark.parametrize("steps", ["failovers", "relays", "mixed"])
def test_outages_meet_slightly_slow_links_and_disks_but_no_kill_loses_data(steps):
    cluster = Cluster().walked((*LEAVES, "delay", "disk-slow"), steps=steps)
    met = [(spec.fault, slowed) for spec, slowed in zip(cluster.specs, cluster.slowed, strict=True)]
    assert all("delay" in slowed for kind, slowed in met if kind in LEAVES)
    assert {kind for kind, slowed in met[10:] if "disk-slow" in slowed} >= {"partition"}
    assert not any("disk-slow" in slowed for kind, slowed in met if kind == "kill")


@pytest.mark.usefixtures("no_restarts")
def test_the_node_that_left_last_leads_before_the_walk_ends():
    cluster = Cluster(probed=True).walked(LEAVES, 0.1, steps="relays", situations=["kill+busy+far-behind"])
    (damaged,) = cluster.specs[0].target
    assert damaged in cluster.leaders[3:]
    assert [spec.fault for spec in cluster.specs] == ["partition", "kill", "pause", "pause"]
