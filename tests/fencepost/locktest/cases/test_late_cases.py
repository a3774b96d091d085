"""When late calls are made, and which lease each command takes from an adapter that declares its shortest."""

from dataclasses import replace
from itertools import pairwise

import pytest

from fencepost.basics.exits import UserError
from fencepost.campaigns.libraries import starter_stories
from fencepost.campaigns.libraries.adapter_checks import first_lease_s
from fencepost.campaigns.locktest.cases import late_cases, standard_cases
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.scenario import ScenarioError, load
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test

ADAPTER = """
class Lock:
    server = "redis"
    promises = {promises}
    def acquire(self, key, lease_s, wait_s): ...
    def release(self, lock): ...
    def renew(self, lock): ...
"""


@pytest.fixture
def scenario_of(tmp_path, monkeypatch):
    def scenario(lease_ms=3000, **promises):
        (tmp_path / "slow_lock.py").write_text(ADAPTER.format(promises=promises))
        return for_test("slow_lock", LockTestSpec(lease_ms=lease_ms))

    monkeypatch.chdir(tmp_path)
    return scenario


def leases_ms(scenario):
    return {dict(step.value).get("lease_ms", scenario.workload.lease_ms) for step in scenario.workload.steps}


@pytest.mark.parametrize(("lease_s", "factor"), [(2, 1), (3, 1.5), (10, 3)])
@pytest.mark.parametrize("seed", [0, 1, 4])
def test_the_moments_reach_from_within_the_lease_to_after_its_latest_expiry(scenario_of, lease_s, factor, seed):
    subject = subject_of(replace(scenario_of(1000 * lease_s, expiry_factor=factor), seed=seed))
    moments_s = late_cases.moments_s(subject)
    assert moments_s[0] < lease_s < moments_s[1] < lease_s * factor + 1 < moments_s[-1]
    assert all(0 < later - earlier < lease_s / 2 for earlier, later in pairwise(moments_s))


def test_all_locks_share_one_wait_and_each_is_watched_for_an_expiry_after_its_call(scenario_of):
    subject = subject_of(scenario_of(10_000, expiry_factor=3))
    for case in late_cases.cases(subject):
        times_s, latest_s, of_key = {}, {}, {}
        for step in case.scenario.workload.steps:
            time_s = max((times_s[one] for one in step.after), default=0) + step.at_ns / 1e9
            assert time_s >= latest_s.get(step.client, 0) - 0.002, f"{step.id} would wait for a later step"
            times_s[step.id] = latest_s[step.client] = time_s
            if "-turn-0" in step.id or "-challenge-" in step.id:
                of_key.setdefault(step.key, []).append(time_s)
        assert len(of_key) > 8
        assert all(max(watched_s) - min(watched_s) > 30 for watched_s in of_key.values())
        assert max(times_s.values()) < 75


def test_a_session_is_late_around_its_own_timeout_and_only_if_it_has_one(scenario_of):
    subject = subject_of(scenario_of(lease="session", session_timeout_s=10))
    pauses_s = sorted(fault.for_ns / 1e9 for fault in next(late_cases.cases(subject)).scenario.nemesis)
    assert 9 < pauses_s[0] < 10 < pauses_s[1] < 11 < pauses_s[-1]
    assert not list(late_cases.cases(subject_of(scenario_of(lease="session"))))


def test_a_semaphore_is_full_at_each_challenge(scenario_of):
    for case in late_cases.cases(subject_of(scenario_of(permits=3))):
        held, challenges = {}, 0
        for step in case.scenario.workload.steps:
            if step.do == "release":
                held.pop(step.grant, None)
            elif step.do == "acquire" and "-turn-" in step.id:
                held[step.grant] = step.key, step.client
            elif step.do == "acquire" and "-challenge-" in step.id:
                challenges += 1
                assert len({client for key, client in held.values() if key == step.key} - {step.client}) == 3
        assert challenges


def test_every_command_defaults_to_the_shortest_lease(scenario_of, tmp_path):
    scenario = scenario_of(min_lease_s=10)
    subject = subject_of(scenario)
    cases = {case.name: case.scenario for case in standard_cases.cases(subject)}
    assert min(min(leases_ms(one)) for one in cases.values()) == 10_000
    assert 10_950 in leases_ms(cases["fractional-lease"])
    assert first_lease_s(replace(subject.adapter, form="election")) == 10

    (tmp_path / "own.yaml").write_text("library: slow_lock\nworkload: {steps: [{client: 0, do: acquire}]}")
    stories = starter_stories.write("kill-holder", tmp_path, scenario).files
    assert [leases_ms(load(file)) for file in (tmp_path / "own.yaml", *stories)] == [{10_000}] * 2


@pytest.mark.parametrize(
    ("workload", "field"),
    [
        ("{lease: 5s, steps: [{client: 0, do: acquire}]}", "workload.lease"),
        ("{steps: [{client: 0, do: acquire, lease: 9s}]}", "workload.steps[0].lease"),
        ("{kind: mutex, clients: 2, keys: 1, rate: 9/s, lease: 2s, hold: 9ms}\ntime_limit: 1m", "workload.lease"),
    ],
)
def test_a_shorter_lease_in_a_file_is_refused(scenario_of, tmp_path, workload, field):
    scenario_of(min_lease_s=10)
    (tmp_path / "own.yaml").write_text(f"library: slow_lock\nworkload: {workload}")
    with pytest.raises(ScenarioError) as refusal:
        load(tmp_path / "own.yaml")
    assert [problem.field for problem in refusal.value.problems] == [field]


def test_a_shorter_lease_for_a_test_is_refused(scenario_of):
    assert subject_of(scenario_of(12_000, min_lease_s=10)).lease_s == 12
    with pytest.raises(UserError, match="min_lease_s"):
        subject_of(scenario_of(5_000, min_lease_s=10))


@pytest.mark.parametrize("wrong", [0, -1, "10s", True, 121])
def test_the_shortest_lease_is_a_number_of_seconds(scenario_of, wrong):
    with pytest.raises(ScenarioError, match="min_lease_s"):
        scenario_of(min_lease_s=wrong)
