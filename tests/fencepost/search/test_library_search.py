"""What a seed stands for where a library is searched, and when the search ends."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from unittest import mock

import pytest

from bench import libraries as bench
from checker.faults.exemptions import STARVATION
from checker.verdict import ClaimResult, Finding, Results, Verdict
from fencepost.findings_page.facts import FIELD
from fencepost.locktest import random_workloads
from fencepost.run_folder import RunFolder
from fencepost.runs.results.outcome import Outcome, Status
from fencepost.runs.results.result_entry import Entry
from fencepost.scenario import dump, load
from fencepost.scenario.rules.validation import rule_violations
from fencepost.search import library_fuzz
from fencepost.search.fuzz import JobResult
from fencepost.suites import entry_runner
from fencepost.suites.planning import Job

ADAPTERS = ("redis-extend-retry-control", "redis-acquire-retry", "kazoo-timeout", "pottery-one-server-down")


@pytest.mark.parametrize("name", ADAPTERS)
def test_each_seed_gives_a_scenario_that_can_run_and_a_few_meet_each_kind_of_fault(name: str) -> None:
    scenario = load(FIELD / f"{name}.yaml")
    kinds, leases = set(), set()
    for seed in range(6):
        found = library_fuzz.variant(scenario, seed)
        assert found == library_fuzz.variant(scenario, seed)
        assert not list(rule_violations(found))
        longest = max(found.nemesis, key=lambda fault: fault.for_ns if fault.fault == "pause" else 0)
        assert longest.for_ns >= 6_000_000_000
        assert found.nemesis[-1] is not longest
        assert not found.workload.overrun or found.workload.lease_ms <= 5_000, "holders would keep the keys for the run"
        kinds |= {fault.fault for fault in found.nemesis}
        leases.add(found.workload.lease_ms)
    kills = {"client-kill"} if name != "redis-acquire-retry" else set()  # such a lock stays when its client is killed
    assert kinds == {"pause", "kill", "client-pause", "lose-reply", *random_workloads.ANY_MESSAGE} | kills
    assert leases == {work.lease_ms for work in random_workloads.PROFILES}


def test_a_search_ends_with_the_first_violation_unless_it_is_to_go_on(monkeypatch: pytest.MonkeyPatch) -> None:
    scenario = load(FIELD / "sherlock-half-second-control.yaml")

    def run(
        plan: library_fuzz.Search, _: int, __: Path, spent_s: Callable[[], float], ended: Callable[..., None]
    ) -> bool:
        while (job := plan.next(spent_s())) is not None:
            ended(job, entry(job))
        return False

    def entry(job: Job) -> Entry:
        verdict = "invalid" if job.entry.load().seed == 1 else "valid"
        results = {"claims": {"fencing": {"verdict": verdict}, "told": {"verdict": "unknown"}}}
        return Entry(job.entry.file, scenario.name, Status.PASSED, results=results)

    monkeypatch.setattr(library_fuzz.local_workers, "run", run)

    def searched(*, keep_going: bool, for_s: float | None = None) -> list[tuple[int, tuple[str, ...]]]:
        found = []
        search = library_fuzz.Search([scenario], range(4), keep_going=keep_going, for_s=for_s)
        search.run(2, Path(), lambda ran, _: found.append((ran.seed, ran.violated)))
        assert search.tally.exit == (1 if found else 2)
        assert f": {int(bool(found))} with a violation" in search.describe()
        return found

    assert searched(keep_going=False) == [(0, ()), (1, ("fencing",))]
    assert searched(keep_going=True) == [(0, ()), (1, ("fencing",)), (2, ()), (3, ())]
    assert searched(keep_going=True, for_s=0) == []


@pytest.mark.parametrize("for_s", [45, 110, 600])
def test_a_search_uses_its_time_and_starts_no_run_that_would_outlast_it(for_s: int) -> None:
    search = library_fuzz.Search([load(FIELD / "redis-acquire-retry.yaml")], range(999), keep_going=True, for_s=for_s)
    ends_s = []
    for spent_s in range(0, for_s, 5):
        if (job := search.next(spent_s)) is not None:
            plan = job.entry.load()
            assert plan.test or (plan.nemesis and not list(rule_violations(plan)))
            ends_s.append(spent_s + (plan.test.budget_ns if plan.test else plan.time_limit_ns) / 1e9)
    assert for_s - 20 < max(ends_s) < for_s


def test_a_search_with_too_little_time_makes_one_short_run() -> None:
    search = library_fuzz.Search([load(FIELD / "redis-acquire-retry.yaml")], range(9), keep_going=True, for_s=5)
    assert 30 < search.next(0).entry.load().time_limit_ns / 1e9 < 45
    assert search.next(0) is None


@pytest.mark.parametrize(("for_s", "attempts"), [(110, 1), (600, 2), (None, 2)])
def test_a_starved_run_is_repeated_only_if_there_is_time(
    for_s: int | None, attempts: int, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    job = library_fuzz.Search([load(FIELD / "redis-acquire-retry.yaml")], [0], keep_going=True, for_s=for_s).next(0)
    doubt = Finding("available", Verdict.UNKNOWN, "starved", data={"kind": STARVATION})
    results = Results({"available": ClaimResult(Verdict.UNKNOWN, (doubt,))}, {}, {}, 0)
    run = mock.Mock(return_value=Outcome(job.entry.load(), RunFolder(tmp_path), results))
    monkeypatch.setattr(entry_runner, "time", mock.Mock(monotonic=lambda: 80 * run.call_count))
    entry_runner.run_entry(job.entry, run, job.left_s)
    assert run.call_count == attempts


def test_every_adapter_can_be_searched_and_readers_come_where_it_has_some(tmp_path: Path) -> None:
    drawn = {name: library_fuzz.variant(bench.entry(name, tmp_path).load(), 1) for name in bench.names()}
    assert not [complaint for one in drawn.values() for complaint in rule_violations(one)]
    assert (drawn["kazoo"].workload.kind, drawn["kazoo-read-write"].workload.kind) == ("worker", "read-write")


def test_a_search_also_walks_through_the_combined_cases(tmp_path: Path) -> None:
    search = library_fuzz.Search([load(FIELD / "kazoo-timeout.yaml")], range(14), keep_going=True, for_s=None)
    tests = [plan for plan in (search.next(0).entry.load() for _ in range(14)) if plan.test is not None]
    assert [(plan.seed, plan.test.only) for plan in tests] == [(6, ("combined",)), (13, ("combined",))]
    (tmp_path / "repro.yaml").write_text(dump(tests[0]))
    assert (load(tmp_path / "repro.yaml").seed, load(tmp_path / "repro.yaml").test) == (6, tests[0].test)


def test_a_row_of_the_table_counts_no_failure_of_the_harness(tmp_path: Path) -> None:
    runs = [JobResult("", 0, ("told",), "invalid", 0, {}), JobResult("", 1, (), "valid", 0, {}, failure="no server")]
    row = bench.row(bench.entry("etcd-lock", tmp_path).load(), runs)
    assert row == "| `etcd-lock` |  | 1 of 1 | `told` 1 |"
