"""Generated cases are valid scenarios, and mistakes in their YAML are reported."""

from dataclasses import replace
from itertools import product

import pytest

from fencepost.campaigns.libraries import starter_files
from fencepost.campaigns.locktest.cases import (
    baseline_cases,
    combined_cases,
    late_cases,
    server_cases,
    standard_cases,
    traced_cases,
)
from fencepost.campaigns.locktest.cases.baseline_requests import Request
from fencepost.campaigns.locktest.clusters.cases import cluster_of
from fencepost.campaigns.locktest.judging import result_aggregation
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.sequences import named_cases
from fencepost.scenario import ScenarioError, dump, load
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from fencepost.scenario.rules import trigger_validation
from tests.fencepost.locktest.guide_example import EXAMPLE

OTHER_KINDS = (
    "redis-py",
    "redis-py:WithoutTimeout",
    "redis-asyncio",
    "kazoo-semaphore",
    "kazoo-read-write",
    "pottery",
    "redis-sentinel",
)


@pytest.mark.parametrize(
    "library", ["planted:CorrectWatchdog", *(pytest.param(name, marks=pytest.mark.slow) for name in OTHER_KINDS)]
)
def test_every_case_can_be_reproduced_from_its_yaml(library, tmp_path):
    subject = subject_of(for_test(library, LockTestSpec(thorough=True)))
    cases = [*standard_cases.cases(subject), *named_cases.cases(subject), *server_cases.cases(subject)]
    cases += late_cases.cases(subject)
    traces = {one: [Request("SET", 2, True, can_fail=True)] for one in baseline_cases.situations_of(subject)}
    traces[baseline_cases.WAIT] += [Request("SET", 1, True, woken=True), Request("BLPOP", 1, True, answered_late=True)]
    cases += [later for case in cases for later in case.then]
    for situation in traces:
        cases += [situation.traced(subject), *traced_cases.cases(subject, situation, traces)]
    whole = list(combined_cases.space(subject, traces))
    chosen = whole if library in OTHER_KINDS else combined_cases.cover(whole)
    cases += [combined_cases.build(subject, one) for one in chosen]
    assert len({case.name for case in cases}) == len(cases)
    leases = {
        (case.name, dict(step.value).get("lease_ms", 0)) for case in cases for step in case.scenario.workload.steps
    }
    fractions = {name for name, lease_ms in leases if lease_ms % 1000}
    assert fractions <= {"fractional-lease", "rounded-lease", "subsecond-lease"}
    assert not [problem for case in cases for problem in trigger_validation.problems(case.scenario)]
    for case in cases if library == "redis-py" else {case.row: case for case in cases}.values():
        (tmp_path / "repro.yaml").write_text(dump(case.scenario))
        assert load(tmp_path / "repro.yaml") == case.scenario


def test_a_lock_that_can_only_block_outlasts_its_waiter():
    subject = replace(subject_of(for_test("celery-once", LockTestSpec())), cannot_try=True)
    cases = {case.name: case.scenario for case in standard_cases.cases(subject)}
    assert not [problem for one in cases.values() for problem in trigger_validation.problems(one)]
    steps = {step.id: step for step in cases["wait-11s"].workload.steps}
    assert dict(steps["blocker"].value)["lease_ms"] > steps["release-blocker"].at_ns / 1e6 > 10_000
    assert steps["release-blocker"].after == ("call.started",)
    assert (
        "release-one-more" in {step.id: step for step in cases["separate-processes"].workload.steps}["free-again"].after
    )


@pytest.mark.parametrize(("library", "tasks"), [("planted:Correct", False), ("redis-asyncio", True)])
def test_a_standard_test_has_late_grants_and_concurrent_tasks(library, tasks):
    subject = subject_of(for_test(library, LockTestSpec()))
    traces = {one: [Request("SET", 1, True)] for one in baseline_cases.situations_of(subject)}
    traces[baseline_cases.WAIT] += [Request("SET", 1, True, woken=True)]
    cases = {case.name: case for case in combined_cases.cases(subject, traces)}
    for call, fault in product(("acquire", "wait-woken"), ("hold-request", "hold-reply")):
        assert f"combined.{call}-SET.{fault}.deadline" in cases
    for call in ("acquire", "release"):
        name = f"combined.{call}-SET.hold-reply.thread"
        waived = [bool(cases[one].waiver.claims) for one in (f"{name}-same-key", f"{name}-other-key") if one in cases]
        assert waived == [True, False] * tasks


@pytest.mark.parametrize(("counts", "failover"), [("1", False), ("3, least=3", True)])
def test_only_a_replicated_service_fails_over(tmp_path, counts, failover):
    name = f"failover_{failover}".lower()
    module = starter_files.system(name, tmp_path).files[0]
    module.write_text(module.read_text().replace("NodeCounts(1)", f"NodeCounts({counts})"))
    cluster = cluster_of(subject_of(for_test(str(tmp_path / f"{name}_client"), LockTestSpec())))
    assert (cluster is not None) is failover


def test_a_candidate_has_time_to_watch_a_whole_lease():
    for case in standard_cases.cases(subject_of(for_test("kubernetes", LockTestSpec()))):
        assert case.scenario.workload.timeout_ms > case.scenario.workload.lease_ms, case.name


@pytest.mark.parametrize(("library", "promised"), [("redis-py", True), ("rslock", False)])
def test_a_best_effort_release_need_not_work_in_an_outage(library, promised):
    cases = standard_cases.cases(subject_of(for_test(library, LockTestSpec())))
    assert ["available" not in case.waiver.claims for case in cases if case.name == "release-in-outage"] == [promised]


@pytest.mark.parametrize(
    ("right", "wrong", "complaint"),
    [
        ("until: rival", "until: rivl", r"until: found 'rivl'"),
        ("step: unlock", "step: rival", "client-1, which runs the step rival"),
        ("id: late", "id: rival", "a unique name"),
        ("id: unlock,", "id: unlock, after: rival,", "a cycle"),
        ("hold-request", "drop-request", "a drop has no duration"),
        ("workload:", "test: standard\nworkload:", "each case of a test has its own"),
    ],
)
def test_a_mistake_is_reported(right, wrong, complaint, tmp_path):
    (tmp_path / "my.yaml").write_text(EXAMPLE.replace(right, wrong))
    with pytest.raises(ScenarioError, match=complaint):
        load(tmp_path / "my.yaml")


def test_no_usage_of_a_lock_that_can_only_block_waits_for_its_own_waiter():
    subject = replace(subject_of(for_test("celery-once", LockTestSpec())), cannot_try=True)
    cases = {case.name: case.scenario.workload.steps for case in named_cases.cases(subject)}
    assert cases.keys().isdisjoint(("reuse", "nested", "second-object"))
    for name in ("threads", "fork-exit", "fork-acquire"):
        steps = {step.id: step for step in cases[name]}
        awaited, signals = set(), [next(one.id for one in cases[name] if (one.do, one.grant) == ("release", "s1"))]
        while signals:
            awaited.add(signal := signals.pop())
            signals += steps[signal.removesuffix(".started")].after
        waiters = [one.id for one in cases[name] if one.do == "acquire" and one.id.startswith("s")][1:]
        assert f"{waiters[-1]}.started" in awaited
        assert awaited.isdisjoint(waiters)


def test_a_call_that_waits_for_a_guard_file_outlasts_the_fault():
    subject = subject_of(for_test("sherlock-files", LockTestSpec(thorough=True)))
    write = Request("write KEY", 1, True, file_call="write", changed=True)
    traces = {one: [write] for one in baseline_cases.situations_of(subject)}
    cases = [case.scenario for one in traces for case in traced_cases.cases(subject, one, traces)]
    assert {one.name.rpartition(".")[2] for one in cases} == {"hold-request", "pause", "kill", "kill-elsewhere"}
    assert all(fault.for_ns < one.workload.timeout_ms * 1e6 for one in cases for fault in one.nemesis)


@pytest.mark.parametrize("adapter", ["redis-py", "tooz-files"])
def test_a_known_limit_advises_to_promise_clocks_only_if_that_ends_its_waiver(adapter):
    def clock_case(*unpromised):
        lock = subject_of(for_test(adapter, LockTestSpec()))
        lock = replace(lock, adapter=replace(lock.adapter, unpromised=unpromised))
        return next(one for one in standard_cases.cases(lock) if one.name.startswith("client-clock")), lock

    case, lock = clock_case("clocks")
    assert bool(result_aggregation._limit(case.waiver.reason, case, lock).remedy) != bool(clock_case()[0].waiver.claims)
