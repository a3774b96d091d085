"""Today's rules, on the recorded cluster cases of deployments that take most of a minute to fail over."""

from pathlib import Path

import pytest

from fencepost.basics.exits import Exit
from fencepost.campaigns.locktest.clusters import lock_states
from fencepost.campaigns.locktest.clusters.cases import Plan, Planned, cluster_of
from fencepost.campaigns.locktest.clusters.faults import KILLED
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.findings.accepted import Accepted
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.fencepost.locktest.replay import replayed
from tests.sampling import first_quick


def faults_of(result):
    return {(one.claim, one.trigger.fault) for one in result.parts}


@pytest.mark.slow
def test_patroni_loses_a_grant_of_its_isolated_primary_and_follows_its_wall_clock(tmp_path):
    result = replayed("patroni", tmp_path, only=("cluster.kill.leader", "cluster.split", "cluster.clock-forward"))
    assert result.exit_code == Exit.VIOLATED
    assert [(one.claim, one.trigger.fault, one.trigger.situation) for one in result.parts] == [
        ("mutual-exclusion", "split", "a lock is being granted, fault at the leader"),
        ("mutual-exclusion", "clock-forward", "server clock jumps, fault at the leader"),
        ("answers", "clock-forward", "server clock jumps, fault at the leader"),
    ]
    kills = [run.state for run in (*result.reruns, *result.cases) if run.name == "cluster.kill.leader"]
    assert kills == ["not exercised", "held"], "the first failover outlasted the leases, and only measured it"


@pytest.mark.slow
def test_patroni_with_synchronous_replication_keeps_that_grant(tmp_path):
    result = replayed("patroni-sync", tmp_path, only=("cluster.kill.leader", "cluster.isolate.leader"))
    assert (result.exit_code, result.overlaps) == (0, [])
    assert [result.guarantees[row]["mutual-exclusion"] for row in ("failover", "node isolated")] == ["held"] * 2


@pytest.mark.parametrize(
    ("adapter", "votes"), first_quick([("patroni/patroni_lease.py", False), ("pysyncobj/raft_lock.py", True)], 1)
)
def test_nodes_whose_leader_another_tier_elects_form_no_majority(adapter, votes):
    lock = subject_of(for_test(str(Path(__file__).parents[1] / "deployments" / adapter), LockTestSpec()))
    assert Plan(lock, cluster_of(lock)).by_majority is votes


@pytest.mark.slow
@pytest.mark.parametrize(("adapter", "waits"), [("patroni/patroni_lease.py", True), ("pysyncobj/raft_lock.py", False)])
def test_behind_a_balancer_a_new_caller_asks_once_a_killed_node_may_be_back(adapter, waits):
    lock = subject_of(for_test(str(Path(__file__).parents[1] / "deployments" / adapter), LockTestSpec()))
    plan = Plan(lock, cluster_of(lock))
    plan.by_majority = True
    script = plan.shared(Planned(KILLED, "leader"), {}).script
    steps = {one.id: one for one in script.steps}
    assert ("aftermath" in steps["held-after"].after) is waits
    if waits:
        late = steps["aftermath"]
        assert [one.id for one in script.steps if (one.client, one.thread) == (late.client, late.thread)] == [late.id]
        assert 10e9 < late.at_ns <= script.timing.restart_s / 2 * 1e9, "the held lock must outlast the wait"


@pytest.mark.slow
def test_pysyncobj_follows_its_wall_clocks_and_its_fixed_lease_may_end_in_a_stall(tmp_path):
    result = replayed("pysyncobj", tmp_path, only=("cluster.clock-forward", "cluster.disk-stall"))
    assert (faults_of(result), len(result.failures)) == ({("mutual-exclusion", "clock-forward")}, 1)
    assert [one.name for one in result.overlaps] == ["cluster.disk-stall.leader"]


#: PySyncObj confirms a grant without syncing its journal.
UNSYNCED_JOURNAL = (
    "power-one",
    "power-majority",
    "power-one.before-write-data-journal.meta.tmp",
    "power-one.before-rename-data-journal.meta.tmp",
)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "faults"),
    [
        ("pysyncobj", ("clock-forward", "clock-back", *UNSYNCED_JOURNAL)),
        ("patroni", ("split", "isolate", "clock-forward")),
        ("patroni-sync", ("clock-forward", "clock-back")),
    ],
)
def test_a_whole_test_fails_only_for_the_known_weaknesses(name, faults, result_of):
    told_so = {("answers", "clock-forward")}  # a holder learns that the jump has ended its lease
    # A lock that was released during the jump is refused once the clock is back.
    stuck = {("available", "clock-forward")} if name == "patroni-sync" else set()
    assert faults_of(result_of(name)) - told_so == {("mutual-exclusion", fault) for fault in faults} | stuck


@pytest.mark.slow
def test_accepted_leases_on_the_wall_clock_cover_their_wrong_answers(tmp_path):
    earlier = Tolerance(accepted={name: Accepted(name, "reported") for name in ("fb138abf", "fac945b3")})
    failures = replayed("patroni-sync", tmp_path, earlier, only=("cluster.clock",)).failures
    (failure,) = (one for one in failures if one.claim != "available")
    assert {part.claim for part in failure.parts} == {"mutual-exclusion", "answers"}
    assert all(part.tolerated for part in failure.parts)


@pytest.mark.slow
def test_a_restart_that_excuses_lost_locks_comes_with_the_lease_that_would_not(tmp_path):
    result = replayed("pysyncobj-no-journal", tmp_path, only=("cluster.restart-all",))
    assert result.guarantees["server restart"]["mutual-exclusion"] == "not promised"
    assert any("--lease" in note for note in result.notes)


@pytest.mark.slow
def test_a_lease_that_may_be_fixed_does_not_make_two_holders_a_pass(tmp_path):
    result = replayed("pysyncobj", tmp_path, only=("cluster.disk-stall",))
    assert (result.failures, result.verdict) == ([], "unknown")
    assert any("two clients" in problem for problem in result.problems)


@pytest.mark.slow
def test_rabbitmq_splits_in_the_long_partition(tmp_path):
    result = replayed("rabbitmq", tmp_path, only=("cluster.long-split",))
    assert result.exit_code == Exit.VIOLATED
    assert faults_of(result) == {("mutual-exclusion", "long-split")}
    states = {one.trigger.situation.partition(",")[0] for one in result.parts}
    assert states == {lock_states.HEALED.title, lock_states.CONTENDED.title}


@pytest.mark.slow
def test_the_whole_test_of_rabbitmq_blames_only_faults_that_silence_a_node(result_of):
    silences = {"long-split", "split", "isolate", "cut-inbound", "cut-outbound", "lagging", "pause"}
    found = faults_of(result_of("rabbitmq"))
    assert {fault for claim, fault in found if claim == "mutual-exclusion"} == silences


@pytest.mark.slow
def test_mongodb_with_w1_has_one_bug_which_is_a_grant_that_its_isolated_leader_lost(result_of):
    (bug,) = result_of("mongodb-w1").failures
    assert {(part.claim, part.trigger.fault) for part in bug.parts} == {
        ("mutual-exclusion", "isolate"),
        ("fencing", "isolate"),
    }
    assert (bug.diagnosis.name, "majority" in bug.diagnosis.fix) == ("lost grant", True)
    assert bug.diagnosis.when.startswith("mongo3, the leader, was cut off")
