"""The cluster cases that end with a majority that depends on their target: who gets them, their scripts, and the
evidence that they need. Histories are constructed."""

import itertools
from dataclasses import replace
from types import SimpleNamespace

import pytest

from checker.error_reasons import Reason
from checker.operations import OPEN
from fencepost.campaigns.locktest.clusters import deposed_leaders, failing_links, faults, keep_alives, restarts
from fencepost.campaigns.locktest.clusters.cases import Plan, Planned
from fencepost.campaigns.locktest.lock_under_test import subject_of, with_nodes
from fencepost.scenario import dump, load, promise_cases
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test

FAULTS = (restarts.STOP, restarts.ROLLING, deposed_leaders.DEPOSED, deposed_leaders.BY_SNAPSHOT, *failing_links.FAULTS)
S = 10**9


def plan_of(library="etcd-lock", nodes=3, *, thorough=False, **promises):
    subject = subject_of(for_test(library, LockTestSpec(thorough=thorough)))
    subject = replace(subject, promises=replace(subject.promises, **{"lease": "renewed", **promises}))
    return Plan(subject, with_nodes(subject.base, nodes))


def built(fault, plan=None):
    plan = plan or plan_of()
    return plan.shared(Planned(fault, "leader"), {**dict.fromkeys(plan.nodes, "follower"), "n2": "leader"})


def call(outcome, start_s, end_s, reason=None):
    invoke, completion = SimpleNamespace(time=start_s * S), SimpleNamespace(time=end_s * S, index=end_s)
    fields = {"f": "acquire", "outcome": outcome, "reason": reason, "index": start_s}
    fields["end"] = OPEN if outcome == "info" else end_s
    return SimpleNamespace(invoke=invoke, completion=completion, **fields)


def evidence(calls=(), **fault):
    timeline = SimpleNamespace(faults=[SimpleNamespace(start=2, healing=9, **fault)])
    return SimpleNamespace(timeline=timeline, calls=lambda step: dict(calls).get(step, []))


def test_a_shipped_server_gets_them_on_its_leader():
    names = {one.name.removeprefix("cluster.") for one in plan_of().planned() if one.fault.target_answers}
    on_leader = {f"{name}.leader" for name in ("stop", "deposed", "reset", "flapping")}
    assert names == {"rolling-restart", "keep-alive", *on_leader}


def test_a_lock_that_may_be_lost_in_a_failover_is_only_stopped_and_kept_alive():
    planned = plan_of(survives=("restart",)).planned()
    assert {"stop", "keep-alive"} <= {one.fault.name for one in planned}
    assert not [one.name for one in planned if one.fault.target_answers]


@pytest.mark.parametrize("nodes", [3, 5])
@pytest.mark.parametrize("fault", FAULTS, ids=lambda one: one.name)
def test_only_the_target_has_the_latest_write_when_its_clients_ask(fault, nodes):
    plan = plan_of(nodes=nodes)
    scenario = built(fault, plan).case.scenario
    specs, steps = ({one.id: one for one in parts} for parts in (scenario.nemesis, scenario.workload.steps))
    wrote, answers = ({n for n in plan.nodes if ("n2", n) not in specs[id].cuts} for id in ("behind", "isolation"))
    assert (wrote & answers, len(wrote), len(answers)) == ({"n2"}, nodes // 2 + 1, nodes // 2 + 1)
    assert (specs["isolation"].after, steps["leads"].after) == (("ahead",), ("behind.healed",))
    for held in ("held", "held-outside"):
        assert steps[f"{held}-at-target"].client % nodes == 1
        assert "isolation.healed" in steps[f"{held}-after"].after, "the holder must still hold its lock"


@pytest.mark.parametrize("nodes", [3, 5])
def test_a_deposed_leader_returns_to_a_bare_majority_in_which_no_node_can_lead(nodes):
    plan = plan_of(nodes=nodes, thorough=True)
    assert deposed_leaders.BY_ELECTION in {one.fault for one in plan.planned()}
    scenario = built(deposed_leaders.BY_ELECTION, plan).case.scenario
    specs, steps = ({one.id: one for one in parts} for parts in (scenario.nemesis, scenario.workload.steps))
    majority = {node for node in plan.nodes if ("n2", node) not in specs["isolation"].cuts}
    assert (len(majority), set(specs["restart"].target)) == (nodes // 2 + 1, majority - {"n2"})
    assert "missed-outside-own" in steps["parting"].after
    assert (specs["isolation"].after, specs["restart"].after) == (("parting",), ("isolation",))
    assert "restart" in steps["over"].after, "no leader may reach the target before the election"
    assert steps["missed-outside-at-target"].client % nodes == 1


@pytest.mark.parametrize(
    "fault", [restarts.ROLLING, deposed_leaders.BY_SNAPSHOT, deposed_leaders.BY_ELECTION], ids=lambda one: one.name
)
def test_a_confirmation_can_be_reproduced_from_its_yaml(fault, tmp_path):
    scenario = plan_of().alone(Planned(fault, None), None, {}).scenario
    (tmp_path / "repro.yaml").write_text(dump(scenario))
    assert load(tmp_path / "repro.yaml") == scenario


def test_a_rolling_restart_has_one_node_down_at_a_time():
    scenario = built(restarts.ROLLING).case.scenario
    stops = [one for one in scenario.nemesis if one.fault == "stop"]
    steps = {one.id: one for one in scenario.workload.steps}
    assert [one.target for one in stops] == [("n2",), ("n3",), ("n1",)]
    for earlier, later in itertools.pairwise(stops):
        (back,) = (steps[id] for id in later.after)
        assert f"{earlier.id}.healed" in back.after
        assert (f"n{back.client % 3 + 1}",) == earlier.target


def test_a_leader_and_a_follower_are_each_stopped_during_writes_that_end_with_the_stop():
    plan = plan_of(thorough=True)
    assert [one.target for one in plan.planned() if one.fault is restarts.STOP] == ["leader", "follower"]
    scenario = built(restarts.STOP, plan).case.scenario
    (stop,) = (one for one in scenario.nemesis if one.fault == "stop")
    (busy,) = (one for one in scenario.workload.steps if one.id == "busy")
    assert (busy.after, busy.until) == (stop.after, (stop.id,))
    assert 0 < busy.at_ns < stop.at_ns


@pytest.mark.parametrize(("said", "met"), [("n2 exited with code 0", True), ("n2 was terminated by SIGKILL", False)])
def test_a_stop_that_ends_with_a_kill_is_not_graceful(said, met):
    requirement = next(built(restarts.STOP).script.rounds[0].requirements())
    assert (requirement(evidence(kind="stop", evidence=said)) is None) is met


@pytest.mark.parametrize(
    ("write", "met"),
    [
        (call("info", 3, 5), True),
        (call("ok", 3, 10), True),
        (call("ok", 3, 4), False),
        (call("fail", 3, 3), False),
        (call("info", 10, 11), False),
    ],
)
def test_a_deposed_leader_must_have_left_a_write_unanswered(write, met):
    requirement = next(built(deposed_leaders.DEPOSED).script.rounds[0].requirements())
    assert (requirement(evidence({"stale2": [write]})) is None) is met


@pytest.mark.parametrize(
    ("writes", "met"),
    [
        ([call("ok", 1, 3)], True),
        ([call("ok", 0, 1)], False),
        ([call("ok", 0, 1), call("info", 1, 1)], False),
        ([], False),
    ],
)
@pytest.mark.parametrize(("fault", "place"), [(failing_links.RESET, 0), (restarts.STOP, 1)], ids=["reset", "stop"])
def test_failing_links_and_a_stop_must_meet_writes(fault, place, writes, met):
    requirement = list(built(fault).script.rounds[0].requirements())[place]
    assert (requirement(evidence({"busy": writes})) is None) is met


@pytest.mark.parametrize(("refused_s", "met"), [(60, True), (4, False)])
def test_a_lock_counts_as_kept_only_if_a_rival_was_refused_long_after_its_lease(refused_s, met):
    plan = plan_of()
    requirement = next(built(*keep_alives.faults(plan.subject), plan).script.rounds[0].requirements())
    calls = {"held-own": [call("ok", 0, 1)], "held-rival": [call("fail", refused_s, refused_s, Reason.HELD)]}
    assert (requirement(evidence(calls)) is None) is met


def test_each_call_that_may_keep_a_lock_is_made_through_two_nodes():
    plan = plan_of(lease="ends")
    plan.subject = replace(plan.subject, adapter=replace(plan.subject.adapter, can=frozenset({"renew", "held"})))
    steps = built(*keep_alives.faults(plan.subject), plan).script.steps
    kept = {(one.do, one.client % 3) for one in steps if one.do in ("renew", "lost") and one.until}
    assert kept == {(do, seat) for do in ("renew", "lost") for seat in (1, 2)}


def test_every_audit_has_a_lease_that_ends_while_a_slow_leader_replicates_its_renewal():
    plan = plan_of(lease="ends")
    plan.subject = replace(plan.subject, adapter=replace(plan.subject.adapter, can=frozenset({"renew"})))
    scenario = built(faults.SLOWED, plan).case.scenario
    steps = {one.id: one for one in scenario.workload.steps}
    own, renewal, rival = (steps[f"renewed-last-{name}"] for name in ("own", "renew", "rival"))
    left_ms = dict(own.value)["lease_ms"] - renewal.at_ns / 10**6
    assert 0 < left_ms < 2 * faults.DELAY_MS
    assert plan.nodes[renewal.client % 3] == "n2"
    assert (renewal.after, rival.after) == ((own.id,), (renewal.id,))
    assert renewal.id in steps["over"].after
    assert promise_cases.is_always_run(scenario.name)


@pytest.mark.parametrize("fault", [restarts.STOP, deposed_leaders.DEPOSED], ids=lambda one: one.name)
def test_a_snapshot_comes_before_the_fault_so_that_none_repairs_the_target(fault):
    scenario = built(fault).case.scenario
    steps = {one.id: one for one in scenario.workload.steps}
    assert {id for id, one in steps.items() if one.turns > 1} - {"busy"} == set(steps["held-own"].after)
    assert steps["lease-passed"].at_ns == 0
    assert "missed-outside-own" in steps["over"].after
    assert steps["missed-outside-at-target"].client % 3 == 1
