"""Which cluster cases a lock gets, and that each is a valid scenario."""

import re
from collections import defaultdict
from dataclasses import replace

import pytest

from checker import Promises
from checker.faults.exemptions import RENEWED_WITH_LEFT
from fencepost.campaigns.locktest.cases import combined_cases
from fencepost.campaigns.locktest.clusters import faults, lock_states
from fencepost.campaigns.locktest.clusters.cases import Plan, Planned, cluster_of
from fencepost.campaigns.locktest.clusters.pace import Pace
from fencepost.campaigns.locktest.clusters.rounds import Placement
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.scenario import dump, load
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from fencepost.scenario.rules.validation import rule_violations
from tests.sampling import first_quick


def plan_of(library, *, thorough=False):
    subject = subject_of(for_test(library, LockTestSpec(thorough=thorough)))
    if (base := cluster_of(subject)) is None:
        pytest.skip("this machine has no network namespaces")
    return Plan(subject, base)


@pytest.mark.parametrize(
    "library",
    first_quick(
        ["pottery", "etcd-lock", "kazoo-semaphore", "redis-sentinel", "redis-cluster", "etcdctl", "kubernetes"], 2
    ),
)
def test_every_case_is_a_valid_scenario(library):
    plan = plan_of(library, thorough=library == "pottery")
    for planned in {one.fault: one for one in plan.planned()}.values():
        for case in (plan.shared(planned, {}).case, plan.alone(planned, plan.placements[0], {})):
            assert not list(rule_violations(case.scenario)), case.name


def test_a_confirmation_is_short_and_can_be_reproduced_from_its_yaml(tmp_path):
    plan = plan_of("pottery")
    case = plan.alone(Planned(faults.ISOLATE, "n2"), Placement(lock_states.HELD, inside=True), {})
    assert [fault.cuts[0] for fault in case.scenario.nemesis] == [("n1", "n2"), ("n1", "n2"), ("n1", "n3")]
    assert len(case.scenario.workload.steps) <= 15 * len(plan.nodes)
    (tmp_path / "repro.yaml").write_text(dump(case.scenario))
    assert load(tmp_path / "repro.yaml") == case.scenario


def test_a_single_server_has_no_cluster():
    assert cluster_of(subject_of(for_test("redis-py", LockTestSpec()))) is None


def test_a_library_on_a_shipped_server_gets_a_short_selection():
    short, thorough = (plan_of("etcd-lock", thorough=thorough).planned() for thorough in (False, True))
    assert {one.fault for one in short if not (one.fault.on_disk or one.fault.target_answers)} <= set(faults.SHORT)
    assert {one.target for one in short if not one.fault.on_disk} == {"leader", None}
    assert {one.target for one in thorough} == {"leader", "follower", None}
    assert {faults.PAIRS, faults.PAUSED, faults.SLOW} <= {one.fault.row for one in thorough}


def test_without_a_leader_each_node_gets_its_turn():
    plan = plan_of("pottery", thorough=True)
    assert [one.target for one in plan.planned() if one.fault is faults.KILLED] == ["n1", "n2", "n3"]


@pytest.mark.parametrize(
    ("library", "target", "roles", "killed", "lagging"),
    [
        ("mongodb", "leader", {"n1": "follower", "n2": "leader", "n3": "follower"}, "n2", {"n1"}),
        ("redis-sentinel", "primary", {"n1": "replica", "n2": "primary", "n3": "sentinel"}, "n2", {"n1"}),
        ("redis-cluster", "primary", {"n1": "replica", "n2": "primary", "n5": "replica"}, "n2", {"n1", "n5"}),
    ],
)
def test_a_fault_follows_the_roles_of_the_moment(library, target, roles, killed, lagging):
    plan = plan_of(library)
    _, cut, *_, kill = plan.shared(Planned(faults.LAGGING, target), roles).case.scenario.nemesis
    assert kill.target == (killed,)
    assert {receiver for sender, receiver in cut.cuts if sender == killed} == lagging
    assert cut.until == kill.until, "queued writes would reach the lagging nodes after the kill"


def test_holders_and_rivals_are_on_both_sides_of_a_split():
    built = plan_of("mongodb").shared(Planned(faults.SPLIT, "leader"), {"n2": "leader"})
    cuts = set(built.case.scenario.nemesis[-1].cuts)
    assert {(f"client-{n}", "n2") in cuts for n in (0, 2)} == {True}
    assert {("client-1", "n1"), ("client-1", "n3"), ("n2", "n1"), ("n3", "n2")} <= cuts
    assert ("client-1", "n2") not in cuts
    clients = {step.id: step.client for step in built.case.scenario.workload.steps}
    assert (clients["granted-own"], clients["granted-rival"]) == (1, 2)
    assert (clients["granted-outside-own"], clients["granted-outside-rival"]) == (2, 1)


def test_clients_of_all_nodes_race_in_the_case_without_a_fault():
    plan = plan_of("nats-kv")
    races = {
        fault: [step for step in plan.shared(Planned(fault, None), {}).script.steps if step.id.startswith("raced-race")]
        for fault in (faults.NONE, faults.RESTART_ALL)
    }
    assert not races[faults.RESTART_ALL]
    together = defaultdict(set)
    for step in races[faults.NONE]:
        together[step.after].add(step.client % len(plan.nodes))
    assert list(together.values()) == [{0, 1, 2}] * lock_states.RACES


def test_exceptions_are_judged_only_on_a_cluster_that_has_had_no_fault():
    plan = plan_of("etcd-lock")
    judged = [one.fault for one in plan.planned() if "errors" in plan.shared(one, {}).case.scenario.checks]
    assert judged == [faults.NONE] == [plan.planned()[0].fault]


def test_a_confirmation_begins_with_the_node_that_has_the_same_place_after_the_leader():
    plan = plan_of("etcd-lock")
    assert plan.orders("n3", {"n2": "leader"}, {"n1": "leader"}) == [["n2", "n3", "n1"], ["n2", "n1", "n3"]]
    assert plan.orders("n3", {}, {}) == [["n3", "n1", "n2"], ["n3", "n2", "n1"]]


def lease_s(built, step):
    return next(dict(one.value)["lease_ms"] / 1000 for one in built.script.steps if one.id == step)


@pytest.mark.parametrize("pace", [Pace(), Pace(failover_s=0.5), Pace(failover_s=42, boot_s=30)])
def test_the_long_partition_and_its_holders_outlast_a_failure_detector_of_a_minute(pace):
    built = plan_of("nats-kv", thorough=True).shared(Planned(faults.LONG_SPLIT, None), {}, pace)
    (wait,) = (step for step in built.script.steps if step.id == "long")
    assert 75 < wait.at_ns / 1e9 < built.case.scenario.nemesis[-1].for_ns / 1e9
    assert min(lease_s(built, "held-own"), lease_s(built, "held-outside-own")) > wait.at_ns / 1e9 + 15
    assert Placement(lock_states.HEALED, inside=True) in built.script.keys.values()


@pytest.mark.parametrize("fault", [faults.KILLED, faults.ISOLATE, faults.STOPPED, faults.LAGGING, faults.SPLIT])
def test_a_fault_on_the_leader_waits_for_its_successor_with_leases_that_outlast_the_failover(fault):
    plan, roles = plan_of("mongodb"), {"n1": "follower", "n2": "leader", "n3": "follower"}
    leader, follower = (plan.shared(Planned(fault, role), roles, Pace(42, 30)) for role in ("leader", "follower"))
    asked, unhindered = (
        {step.id: step.after for step in one.script.steps}["held-during"] for one in (leader, follower)
    )
    assert (asked, unhindered) == (("fault.replaced",), ("fault.started",))
    assert leader.case.scenario.nemesis[-1].for_ns >= 120 * 10**9
    assert lease_s(leader, "held-own") > lease_s(leader, "granted-own") > 1.5 * 42 > lease_s(follower, "granted-own")
    assert leader.case.scenario.recovery_ns > (42 + 30) * 10**9


def test_a_clock_jump_passes_the_held_lease_of_a_slow_service():
    built = plan_of("mongodb").shared(Planned(faults.FORWARD, "leader"), {"n1": "leader"}, Pace(100, 60))
    assert lease_s(built, "held-own") < faults.JUMP_NS / 1e9


@pytest.mark.parametrize(("lease", "failover_s", "notes"), [("renewed", 2, 0), ("renewed", 12, 1), ("ends", 12, 0)])
def test_a_renewed_lease_that_is_shorter_than_the_failover_is_noted(lease, failover_s, notes):
    subject = replace(plan_of("mongodb").subject, promises=Promises(lease=lease))
    assert len(list(Pace(failover_s).notes(subject))) == notes
    assert len(list(Pace(restart_s=failover_s).notes(subject))) == notes


@pytest.mark.parametrize("excused", [False, True])
def test_a_restart_that_is_shorter_than_the_lease_is_noted_if_it_excused_a_second_holder(excused):
    subject = replace(plan_of("mongodb").subject, promises=Promises(lease="renewed"))
    assert len(list(Pace(restart_s=2, restart_excused=excused).notes(subject))) == excused


def test_the_suggested_lease_is_long_enough_that_the_outage_exempts_nothing():
    subject = replace(plan_of("mongodb").subject, promises=Promises(lease="renewed"))
    (note,) = Pace(5, restart_s=12).notes(subject)
    assert int(re.search(r"--lease (\d+)s", note)[1]) * RENEWED_WITH_LEFT > 12


def test_connections_get_as_long_again_to_recover_from_the_long_partition():
    short, long = (Pace().timing(one).recovery_s for one in (faults.SPLIT, faults.LONG_SPLIT))
    assert long - short == faults.LONG_S


def test_no_case_opens_more_sessions_than_zookeeper_allows_one_address():
    plan = plan_of("kazoo", thorough=True)
    for planned in {one.fault: one for one in plan.planned()}.values():
        steps = plan.shared(planned, {}).case.scenario.workload.steps
        assert len({(step.client, step.instance) for step in steps}) <= 60, planned.name


def test_a_warm_up_outlasts_the_lease_of_an_acquire_that_timed_out():
    scenario = plan_of("pottery").shared(Planned(faults.RESTART_ALL, None), {}).case.scenario
    leases_ns = {step: dict(step.value)["lease_ms"] * 10**6 for step in scenario.workload.steps if "warm-up" in step.id}
    assert max(leases_ns.values()) > scenario.recovery_ns
    assert all(step.retry_ns > lease_ns for step, lease_ns in leases_ns.items())


def test_a_warm_up_has_the_short_lease_once_a_client_was_seen_to_change_its_lease():
    plan = plan_of("pottery")
    steps = plan.shared(Planned(faults.RESTART_ALL, None), {}, Pace(mixes_leases=True)).script.steps
    leases_ms = {step.id: dict(step.value).get("lease_ms") for step in steps}
    (short_ms,) = {lease_ms for id, lease_ms in leases_ms.items() if "warm-up" in id}
    assert short_ms == plan.subject.spec.lease_ms < leases_ms["held-own"]

    control = {step.id: step for step in combined_cases.mixed_leases(plan.subject).scenario.workload.steps}
    earlier, later = control["earlier"], control["takeover"]
    assert (earlier.client, earlier.key) == (later.client, later.key)
