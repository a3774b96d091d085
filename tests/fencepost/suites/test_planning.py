"""Which run comes next, in seconds that nobody waits for."""

from __future__ import annotations

from concurrent.futures import Executor, Future
from dataclasses import replace

import pytest

from fencepost.gates.suites.planning import Job, Plan
from fencepost.scenario import suite_file
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.workers.job_dispatch import Dispatcher


@pytest.fixture
def entries(tmp_path):
    """Scenarios of 10, 20, 30 and 40 s."""
    for number in range(1, 5):
        workload = "{kind: mutex, clients: 1, keys: 1, rate: 5/s, lease: 500ms, hold: 5ms..20ms, timeout: 500ms}"
        (tmp_path / f"s{number}.yaml").write_text(f"time_limit: {number * 10}s\nworkload: {workload}\n")
    return [SuiteEntry(tmp_path / f"s{number}.yaml") for number in range(1, 5)]


def spend(plan, overhead_s=2.0):
    """All runs of a plan, and when the last one ended."""
    jobs, spent_s = [], 0.0
    while (job := plan.next(spent_s)) is not None:
        took_s = job.entry.load().time_limit_ns / 1e9 + overhead_s
        plan.took(job, took_s)
        jobs.append(job)
        spent_s += took_s
    return jobs, spent_s


def test_without_a_budget_each_runs_once_in_order(entries):
    jobs, _ = spend(Plan(entries, seed=1))
    assert [job.entry for job in jobs] == entries


@pytest.mark.parametrize("budget_s", [300, 1200])
def test_a_budget_is_spent(entries, budget_s):
    jobs, spent_s = spend(Plan(entries, seed=1, budget_s=budget_s))
    assert [job.entry for job in jobs[:4]] == entries, "each once, as its file says"
    assert 0.95 * budget_s <= spent_s <= 1.05 * budget_s
    again = [job.entry.seed for job in jobs[4:]]
    assert len(set(again)) == len(again) > 0, "then with fresh seeds"
    assert None not in again


def test_a_budget_that_is_too_small_leaves_the_rest_out(entries):
    plan = Plan(entries, seed=1, budget_s=50)
    jobs, spent_s = spend(plan)
    assert spent_s <= 50
    assert len(jobs) + len(plan.left) == 4


def test_what_was_red_comes_first_and_more_often(entries):
    entries[2].file.write_text(entries[2].file.read_text() + "name: third\n")
    jobs, _ = spend(Plan(entries, seed=1, budget_s=4000, red={"third"}))
    names = [job.entry.file.stem for job in jobs]
    assert names[0] == "s3"
    assert names.count("s3") > 2 * names.count("s4")


def test_runs_are_shared_by_weight(entries):
    jobs, _ = spend(Plan([entries[0], replace(entries[1], weight=5)], seed=1, budget_s=1220))
    assert [sum(job.place == place for job in jobs) for place in (0, 1)] == pytest.approx([10, 50], abs=1)


def test_virtual_time_tells_nothing_of_what_real_runs_need(entries):
    plan = Plan([replace(entries[0], place="sim"), entries[1]], seed=1, budget_s=25)
    plan.took(plan.next(0.0), 0.1)
    assert plan.next(0.1) is None


def test_shards_are_all_and_share_nothing(entries):
    parts = [[job.entry for job in spend(Plan(entries, seed=1, shard=(number, 3)))[0]] for number in (1, 2, 3)]
    assert sorted(entry.file for part in parts for entry in part) == [entry.file for entry in entries]


def test_a_suite_that_goes_on_draws_what_it_would_have_drawn(entries):
    whole, _ = spend(Plan(entries, seed=7, budget_s=600))
    resumed = Plan(entries, seed=7, budget_s=600)
    for job in [*whole[:4], whole[5]]:  # side by side with one that was not done when the suite was killed
        resumed.skip(job.number, job.place)
    assert resumed.next(0.0).entry.seed == whole[6].entry.seed


def test_runs_on_running_servers_never_overlap(entries):
    for one in entries[1:3]:
        one.file.write_text(f"library: redis-py\nservers: ['127.0.0.1:6379']\n{one.file.read_text()}")
    plan, beside = Plan(entries, seed=1), {}

    def submit(_, job):
        beside[job.number] = [other.number for other, _ in dispatcher.running.values()]
        future = Future()
        future.set_result(None)
        return future

    dispatcher = Dispatcher(Executor, lambda _: 4, submit, Job.shares_servers)
    list(dispatcher.results(lambda: plan.next(0)))
    assert beside == {1: [], 2: [1], 3: [], 4: []}


@pytest.fixture
def night(entries, tmp_path):
    """A search, a scenario of 10 s, and a test that usually takes ten minutes, in the least useful order."""
    (tmp_path / "long.yaml").write_text("library: redis-py\ntest: thorough\n")
    search = SuiteEntry(tmp_path / "night.yaml", test=("redis-py", LockTestSpec()), fuzz=True)
    return [search, entries[0], SuiteEntry(tmp_path / "long.yaml")]


def budget_s(job):
    return job.entry.load().test.budget_ns / 1e9


def test_a_short_night_shortens_the_test_and_drops_the_search(night):
    plan = Plan(night, seed=1, budget_s=120)
    test = plan.next(0)
    assert test.place == 2
    assert 80 <= budget_s(test) <= 110
    assert plan.next(budget_s(test) + 2).place == 1
    assert plan.next(115) is None
    assert (list(plan.missed()), len(plan.notes())) == ([], 1)


def test_a_short_night_without_a_test_shortens_the_search(night):
    assert 50 <= budget_s(Plan(night[:1], seed=1, budget_s=70).next(0)) <= 70


def test_a_night_too_short_for_any_test_is_incomplete(night):
    plan = Plan(night, seed=1, budget_s=20)
    assert plan.next(0).place == 1
    assert plan.next(12) is None
    needs_s = {place: seconds for place, _, seconds in plan.missed()}
    assert needs_s.keys() == {0, 2}
    assert Plan(night, seed=1, budget_s=needs_s[2]).next(0).place == 2


@pytest.mark.parametrize(("width", "least_s", "most_s"), [(1, 120, 150), (2, 270, 300)])
def test_tests_share_the_time(night, width, least_s, most_s):
    plan = Plan([night[2], night[2]], seed=1, budget_s=300, width=width)
    assert least_s <= budget_s(plan.next(0)) <= most_s


def test_a_long_night_runs_open_findings_then_the_test_once_then_the_search(night):
    name = night[0].load().name
    plan = Plan(
        night, seed=1, budget_s=3000, red={name, "s1"}, examples={name: [replace(night[1].load(), name="seen")]}
    )
    jobs = []
    for number in range(12):
        jobs.append(plan.next(100 * number))
        plan.took(jobs[-1], 12)
    assert [job.place for job in jobs[:3]] == [1, 2, 0]
    assert jobs[2].entry.load().test.first == ("seen",)
    assert jobs[2].entry.load().test.explore.keep_going
    assert {job.place for job in jobs[3:]} == {0, 1}
    assert jobs[2].entry.seed not in [job.entry.seed for job in jobs[3:]]


def test_a_finding_of_the_search_does_not_displace_the_test(night):
    name = night[0].load().name
    assert (
        Plan(night, seed=1, budget_s=120, red={name}, examples={name: [replace(night[1].load(), seed=4711)]})
        .next(0)
        .place
        == 2
    )


def test_without_a_budget_a_test_is_whole(night):
    assert Plan(night[2:], seed=1).next(0).entry.load().test.budget_ns is None


def test_a_test_starts_with_the_cases_of_its_open_findings(night):
    example = replace(night[1].load(), name="release.GET.hold-reply")
    job = Plan(night, seed=1, budget_s=60, red={"long"}, examples={"long": [example]}).next(0)
    assert job.entry.load().test.first == (example.name,)


def test_a_test_entry_takes_the_options_of_a_test(tmp_path):
    file = tmp_path / "night.yaml"
    file.write_text("scenarios: [{test: redis-py, only: [release], lease: 24s, for: 1m}, {test: redis-py}]")
    plan = Plan(suite_file.load(file).entries, seed=1, budget_s=3600)
    assert plan.next(0).entry.load().test == LockTestSpec(only=("release",), lease_ms=24_000, budget_ns=60 * 10**9)
    assert plan.variant(0) != plan.variant(1)
