"""A test makes each call of the adapter where a cluster can get it wrong, whichever node leads."""

from pathlib import Path

import pytest

from checker.bounds import LONG_NS
from fencepost.campaigns.locktest.cases import node_cases, standard_cases
from fencepost.campaigns.locktest.clusters import faults
from fencepost.campaigns.locktest.clusters.cases import Plan, Planned
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from fencepost.scenario.rules.validation import rule_violations

ETCD = Path(__file__).parents[1] / "deployments" / "etcd" / "txn_lock.py"


@pytest.fixture(scope="module")
def lock():
    return subject_of(for_test(str(ETCD), LockTestSpec()))


def steps_of(lock, fault):
    built = Plan(lock, lock.base).shared(Planned(fault, None if fault.untargeted else "leader"), {"e2": "leader"})
    return {step.id: step for step in built.script.steps}, built.case.scenario


@pytest.mark.parametrize("fault", [faults.ISOLATE, faults.SPLIT, faults.STOPPED], ids=lambda fault: fault.name)
def test_a_cut_off_holder_is_asked_after_its_rival_and_before_healing(lock, fault):
    steps, _ = steps_of(lock, fault)
    question, rival, overdue = (steps[f"ousted-renew-{name}"] for name in ("question", "rival", "overdue"))
    assert (question.do, question.client % 3, rival.client % 3, question.after) == ("renew", 1, 2, (rival.id,))
    assert (overdue.until, f"{overdue.id}.started" in steps["over"].after) == ((question.id,), True)


@pytest.mark.parametrize("fault", [faults.KILLED, faults.RESTART_ALL], ids=lambda fault: fault.name)
def test_a_waiter_outwaits_the_holder_and_the_exemption_of_the_fault(lock, fault):
    steps, scenario = steps_of(lock, fault)
    spare_ms = dict(steps["queued-waiter"].value)["wait_ms"] - dict(steps["queued-own"].value)["lease_ms"]
    assert spare_ms * 10**6 > scenario.recovery_ns + LONG_NS
    assert "queued-joined" in scenario.nemesis[-1].after
    assert "fault.healed" in steps["queued-release-own"].after


def test_fresh_grants_are_questioned_through_every_node(lock):
    (case,) = node_cases.each_node(lock)
    assert not list(rule_violations(case.scenario))
    in_cluster = [step for id, step in steps_of(lock, faults.NONE)[0].items() if id.startswith("fresh-")]
    for steps in (case.scenario.workload.steps, in_cluster):
        assert {step.client % 3 for step in steps if step.do == "renew"} == {0, 1, 2}


def test_a_fault_free_case_runs_through_every_node_under_one_bug_id(lock):
    cases = {case.name: case for case in standard_cases.cases(lock)}
    copies = list(node_cases.moved(lock, [cases["renewals"], cases["holder-killed"]]))
    assert [{step.client for step in copy.scenario.workload.steps if step.do == "renew"} for copy in copies] == [
        {1},
        {2},
    ]
    assert [(copy.event, list(rule_violations(copy.scenario))) for copy in copies] == [("renewals", [])] * 2


def test_a_single_server_gets_no_copies():
    lock = subject_of(for_test("redis-py", LockTestSpec()))
    assert [*node_cases.each_node(lock), *node_cases.moved(lock, standard_cases.cases(lock))] == []
