"""The aimed races of a walk, on the model cluster. `bench/raft_service` shows what they provoke in a real one."""

from dataclasses import replace

import pytest

from fencepost.campaigns.locktest.periods.modes import RACES
from nemesis.spec import validate
from tests.nemesis.walked_cluster import Cluster


def raced(kinds=RACES.main, size=3, seconds=120, **terms):
    return Cluster(size, **{"probed": True, **terms}).walked(kinds, seconds, steps="races")


@pytest.mark.parametrize("probed", [False, True])
@pytest.mark.parametrize("size", [3, 5])
def test_each_kind_gets_a_valid_fault_and_the_cluster_is_whole_for_each_read_back(size, probed):
    cluster = raced(size=size, probed=probed)
    assert {spec.fault for spec in cluster.specs} == set(RACES.main)
    timed = {replace(spec, at_ns=0, for_ns=10**9) for spec in cluster.specs}
    assert not [problem for spec in timed for problem in validate(spec, cluster.nodes, 10**11)]
    assert {len(nodes) for nodes, _ in cluster.asked} == {size}
    assert not cluster.hushed


@pytest.mark.parametrize("kind", [*RACES.main, "pause"])
def test_only_the_named_kinds_are_injected(kind):
    assert {spec.fault for spec in raced([kind], seconds=20).specs} == {kind}


def test_voters_are_killed_before_they_have_elected_a_leader():
    cluster = raced(["kill", "partition"], failover_s=10)
    first, second = [at for at, spec in enumerate(cluster.specs) if spec.fault == "kill"][:2]
    assert cluster.specs[first].target == (cluster.leaders[first],) == (cluster.leaders[second],)
    assert set.union(*cluster.strikes[second]) == set(cluster.nodes)


def test_followers_lose_power_before_their_writes_end_and_return_without_their_leader():
    log = raced(["kill", "disk-stall", "power-cut"]).log
    race = log[log.index("disk-stall") :][:6]
    assert race == ["disk-stall", "kill", "power-cut", "end disk-stall", "end power-cut", "end kill"]


def test_all_nodes_crash_under_load_and_reads_await_their_next_leader():
    cluster = raced(["kill"])
    assert cluster.specs[-1].target == tuple(cluster.nodes)
    assert not cluster.struck_in_lull[-1]
    assert cluster.rechecked[-1] == (set(cluster.nodes), True)


def test_a_follower_that_was_cut_off_stays_up_while_its_rival_and_then_its_leader_crash():
    cluster = raced(["kill", "partition"])
    cuts = (at for at, spec in enumerate(cluster.specs) if spec.fault == "partition")
    at = next(at for at in cuts if cluster.leaders[at] not in cluster.specs[at].target)
    leader, absent = cluster.strikes[at + 2]
    assert leader == {cluster.leaders[at + 2]}
    assert set(cluster.nodes) - leader - absent == set(cluster.specs[at].target)


def test_the_leader_is_stopped_under_load():
    cluster = raced(["stop"])
    assert cluster.specs[-1].target == (cluster.leaders[-1],)
    assert not cluster.struck_in_lull[-1]


@pytest.mark.parametrize("terms", [{"shrinks": True}, {"size": 2}])
def test_a_race_demands_no_service_while_its_faults_last(terms):
    assert not raced(seconds=600, **terms).given_up


def test_a_cluster_that_does_not_recover_from_a_race_is_on_record():
    assert [event for event, _ in raced(["kill"], survives=1).given_up] == ["no-recovery"]
