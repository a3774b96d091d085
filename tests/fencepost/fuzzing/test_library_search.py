"""What a seed stands for where a library is searched, and when the search ends."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from unittest import mock

import pytest

from checker.faults.exemptions import STARVATION
from checker.verdict import ClaimResult, Finding, Results, Verdict
from cluster.libraries import adapter_metadata
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest import seeded_runs
from fencepost.gates.findings_page.facts import FIELD
from fencepost.gates.suites import entry_runner, per_seed
from fencepost.gates.suites.planning import Job
from fencepost.runs.analysis.outcome import Outcome, Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.scenario import Scenario, adapters, dump, load
from fencepost.scenario.lock_test import ExploreSpec, LockTestSpec, SearchSpec
from fencepost.scenario.reader import for_test
from fencepost.scenario.rules.validation import rule_violations

ADAPTERS = ("redis-extend-retry-control", "redis-acquire-retry", "kazoo-timeout", "pottery-one-server-down")
#: Adapter variants to test besides the first class of each file.
USES = ("etcd3:With", "etcd3gw:With", "postgresql-advisory:Pooled", "sherlock:WithoutExpiry")
VARIANTS = tuple(name for name in adapters.MERGED.values() if name.partition(":")[2][0].isupper())  # not programs
#: The node counts of systems that need several servers. All others get one, so that each fault reaches every client.
NODES = {"redis-independent": 3, "redis-sentinel": 3, "redis-cluster": 3, "postgresql-pgbouncer": 2, "kubernetes": 2}


@pytest.mark.slow
@pytest.mark.parametrize("name", ADAPTERS)
def test_each_seed_gives_another_scenario_that_can_run(name: str) -> None:
    scenario = load(FIELD / f"{name}.yaml")
    drawn = [seeded_runs.draw(scenario, seed) for seed in range(6)]
    assert drawn == [seeded_runs.draw(scenario, seed) for seed in range(6)]
    assert not [complaint for one in drawn for complaint in rule_violations(one)]
    # A walk draws its faults from the seed as it runs.
    faults = [tuple((spec, one.seed) if spec.is_walk else spec for spec in one.nemesis) for one in drawn]
    assert len({(one.workload, its) for one, its in zip(drawn, faults, strict=True)}) == len(drawn)
    assert len({one.workload for one in drawn}) > len(drawn) / 2


def test_a_search_ends_with_the_first_violation_unless_it_is_to_go_on(monkeypatch: pytest.MonkeyPatch) -> None:
    scenario = load(FIELD / "sherlock-half-second-control.yaml")

    def run(plan: per_seed.Search, _: int, __: Path, spent_s: Callable[[], float], ended: Callable[..., None]) -> bool:
        while (job := plan.next(spent_s())) is not None:
            ended(job, entry(job))
        return False

    def entry(job: Job) -> SuiteRun:
        verdict = "invalid" if job.entry.load().seed == 1 else "valid"
        claims = {"fencing": {"verdict": verdict, "findings": [{"verdict": verdict}]}, "told": {"verdict": "unknown"}}
        results = {"claims": claims, "run": {"folder": "run"}}
        return SuiteRun(job.entry.file, scenario.name, Status.PASSED, results=results)

    monkeypatch.setattr(per_seed.parallel_runs, "run", run)
    monkeypatch.setattr("checker.read", lambda _: None)

    def searched(*, keep_going: bool, for_s: float | None = None) -> list[tuple[int, tuple[str, ...]]]:
        found = []
        search = per_seed.Search([scenario], range(4), keep_going=keep_going, for_s=for_s)
        search.run(2, Path(), lambda ran, _: found.append((ran.seed, ran.violated)))
        assert search.tally.exit == (1 if found else 2)
        assert len(search.tally.found) == bool(found)
        return found

    assert searched(keep_going=False) == [(0, ()), (1, ("fencing",))]
    assert searched(keep_going=True) == [(0, ()), (1, ("fencing",)), (2, ()), (3, ())]
    assert searched(keep_going=True, for_s=0) == []


def test_a_search_with_too_little_time_makes_one_run() -> None:
    search = per_seed.Search([load(FIELD / "redis-acquire-retry.yaml")], range(9), keep_going=True, for_s=5)
    assert search.next(0) is not None
    assert search.next(0) is None


@pytest.mark.parametrize(("for_s", "attempts"), [(110, 1), (600, 2), (None, 2)])
def test_a_starved_run_is_repeated_only_if_there_is_time(
    for_s: int | None, attempts: int, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    job = per_seed.Search([load(FIELD / "redis-acquire-retry.yaml")], [0], keep_going=True, for_s=for_s).next(0)
    doubt = Finding("available", Verdict.UNKNOWN, "starved", data={"kind": STARVATION})
    results = Results({"available": ClaimResult(Verdict.UNKNOWN, (doubt,))}, {}, {}, 0)
    run = mock.Mock(return_value=Outcome(job.entry.load(), RunFolder(tmp_path), results))
    monkeypatch.setattr(entry_runner, "time", mock.Mock(monotonic=lambda: 80 * run.call_count))
    entry_runner.run_entry(job.entry, run, job.left_s)
    assert run.call_count == attempts


def base_scenario(adapter: str, file: Path) -> Scenario:
    nodes = NODES.get(adapters.find(adapter, None).server or "", 1)
    work = {"kind": "worker", "clients": 1, "keys": 1, "rate": "1/s", "lease": "1s", "hold": "1ms"}
    file.write_text(json.dumps({"library": adapter, "nodes": nodes, "time_limit": "1m", "workload": work}))
    return load(file)


@pytest.mark.slow
def test_every_adapter_can_be_searched(tmp_path: Path) -> None:
    names = [*adapter_metadata.shipped(adapters.SHIPPED), *USES, *VARIANTS]
    drawn = [seeded_runs.draw(base_scenario(name, tmp_path / "search.yaml"), 1) for name in names]
    assert not [complaint for one in drawn for complaint in rule_violations(one)]


@pytest.mark.parametrize(
    ("adapter", "sequences", "explores"), [("redis-py", False, True), ("kazoo", False, False), ("kazoo", True, True)]
)
def test_a_library_gets_one_search_that_can_be_stored(adapter, sequences, explores, tmp_path: Path) -> None:
    scenario = for_test(adapter, LockTestSpec())
    assert seeded_runs.is_searched_whole(scenario)
    search = seeded_runs.search(scenario, 7, None, SearchSpec(periods=2, keep_going=True), sequences=sequences)
    assert search.test.explore == (ExploreSpec(2 * seeded_runs.CASES_PER_SEED, True) if explores else None)
    (tmp_path / "repro.yaml").write_text(dump(search))
    assert (load(tmp_path / "repro.yaml").seed, load(tmp_path / "repro.yaml").test) == (7, search.test)
