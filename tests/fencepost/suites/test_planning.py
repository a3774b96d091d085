"""Which run comes next, in seconds that nobody waits for."""

from __future__ import annotations

from concurrent.futures import Executor, Future
from dataclasses import replace

import pytest

from fencepost.job_dispatch import Dispatcher
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.suites.planning import Job, Plan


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
