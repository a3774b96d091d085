"""Which engine of `fuzz` each scenario gets, what it is given, and the JSON that all engines share."""

import json
from collections import Counter
from dataclasses import replace
from types import SimpleNamespace
from unittest import mock

import pytest

from checker.verdict import Results
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.fuzzing import dispatch
from fencepost.campaigns.fuzzing.dispatch import Engine, Searched
from fencepost.campaigns.fuzzing.simulated.fuzz import Tally
from fencepost.campaigns.locktest import runner
from fencepost.campaigns.locktest.running.activity import CountingExecutor
from fencepost.campaigns.locktest.running.case_executor import Executor
from fencepost.commands import cluster_fuzz, per_seed_fuzz, simulated_fuzz
from fencepost.results.lock_test import Failure, LockTestResult
from fencepost.runs import event_loop
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.fencepost.fuzzing import constructed_search
from tests.fencepost.locktest import stories
from tests.fencepost.locktest.stories import TWO_HOLDERS, Story, without_docker  # noqa: F401
from tests.fencepost.typed import TINY, fencepost

#: The keys of `fuzz --json` and of its `coverage` in every release.
KEYS = {
    "runs", "interrupted", "twice", "seconds", "simulated_s", "coverage", "edges", "verdicts", "claims", "as_expected",
    "found", "failed", "below_floor", "caveats", "exit_code", "folders",
}  # fmt: skip
COUNTS = {"operations", "leader_changes", "expiries", "ghosts", "faults"}
DASK = "dask://127.0.0.1:1"
EXISTING = "name: own\nlibrary: redis-py\nplace: existing\nservers: ['127.0.0.1:1']\n" + TINY.partition("nodes: 1")[2]


@pytest.fixture
def project(tmp_path):
    (tmp_path / "compose.yaml").write_text(json.dumps(stories.COMPOSE))
    (tmp_path / "lock.py").write_text(stories.ADAPTER.format(place=stories.CLUSTER, promises={}))
    (tmp_path / "sim.yaml").write_text(TINY)
    (tmp_path / "existing.yaml").write_text(EXISTING)
    return tmp_path


@pytest.fixture
def started(monkeypatch):
    """Replace the engines, and return the list of their scenarios' names and options."""
    calls = []

    def run(scenarios, options, *_):
        calls.append(([one.name for one in scenarios], options))
        return Searched(Tally(runs=len(scenarios), verdicts=Counter(valid=1)).to_dict() | {"folders": ["run"]})

    for module in (cluster_fuzz, per_seed_fuzz, simulated_fuzz):
        monkeypatch.setattr(module, "run", run)
    return calls


def test_the_engine_follows_from_the_scenario(project):
    cluster = for_test(str(project / "lock.py"), LockTestSpec())
    library = for_test("redis-py", LockTestSpec())
    assert dispatch.engine_of(cluster) is Engine.CLUSTER_SEARCH
    assert dispatch.engine_of(cluster, sequences=True) is dispatch.engine_of(library) is Engine.LIBRARY_SEARCH
    assert dispatch.engine_of(replace(library, place="docker")) is Engine.PER_SEED
    assert dispatch.engine_of(replace(library, library=None)) is Engine.SIMULATION


def test_one_scenario_does_not_change_the_engine_of_another(project, started):
    names = "existing.yaml", "lock.py", "redis-py", "sim.yaml"
    done = fencepost("fuzz", *names, "--for", "8m", "--engine", DASK, "--json", cwd=project)
    assert [(options.dask, options.for_s) for _, options in started] == [(DASK, 120)] * 2 + [(None, 120)] * 2
    for engine, (scenarios, _) in zip(Engine, started, strict=True):
        assert f"{engine.value}: {scenarios[0]}" in done.stderr
    warned = [line for line in done.stderr.splitlines() if line.startswith("warning: --engine")]
    assert [scenarios[0] in line for line, (scenarios, _) in zip(warned, started[2:], strict=True)] == [True, True]
    totals = json.loads(done.stdout)
    assert len(totals["engines"]) == len(names)
    assert (totals["runs"], totals["verdicts"], len(totals["folders"]), done.returncode) == (4, {"valid": 4}, 4, 0)


@pytest.mark.parametrize(
    ("words", "warned"),
    [
        ("lock.py --guide", ["--guide"]),
        ("lock.py --sequences --seed 1", []),
        (f"lock.py --sequences --engine {DASK}", ["--engine"]),
        ("existing.yaml --sequences --no-guide -q", ["--no-guide", "--sequences"]),
        ("sim.yaml redis-py --seed 1 --corpus kept", ["--seed", "--corpus"]),
    ],
)
@pytest.mark.usefixtures("started")
def test_an_option_without_effect_gets_a_warning(project, words, warned):
    done = fencepost("fuzz", *words.split(), "--for", "1m", cwd=project)
    assert ([line.split()[1] for line in done.stderr.splitlines()], done.returncode) == (warned, 0)


@pytest.mark.parametrize(
    "words", ["sim.yaml --seed 1", "sim.yaml --sequences", "lock.py --corpus k", "lock.py --engine x"]
)
def test_an_option_that_no_scenario_can_use_is_refused(project, started, words):
    assert (fencepost("fuzz", *words.split(), "--for", "1m", cwd=project).returncode, started) == (254, [])


def test_the_worst_search_decides_the_exit_code():
    searches = [Searched(Tally().to_dict() | {"exit_code": code}, {"code": code}) for code in (0, 1, 2)]
    assert (dispatch.combined(searches).exit, dispatch.combined(searches).test) == (1, {"code": 1})


def test_the_json_of_a_cluster_search_counts_the_periods_that_it_deleted(project):
    raises = Story(after=f"0 acquire k7 {stories.TERMS}\n0 info raised KeyError: 1\n")
    totals = constructed_search.fuzz(project / "lock.py", lambda _: raises, "--seeds", "0..3")
    assert (totals.keys() >= KEYS, totals["coverage"].keys()) == (True, COUNTS)
    assert totals["runs"] > len(totals["cases"])
    assert totals["coverage"]["operations"] >= 60 * totals["runs"]
    assert totals["coverage"]["faults"] == sum(totals["search"]["faults"].values())
    assert [runs for caveat, runs in totals["caveats"].items() if "KeyError" in caveat] == [totals["runs"]]


def test_the_json_of_a_library_search_has_counts_caveats_and_each_claim_once(project, monkeypatch):
    results = Results({}, {}, {"operations": 7, "grants": 2}, 0, ("release raised KeyError",))
    attempt = SimpleNamespace(outcome=SimpleNamespace(results=results))
    monkeypatch.setattr(Executor, "run", mock.AsyncMock(return_value=attempt))
    monkeypatch.setattr(Executor, "__init__", lambda self: setattr(self, "folder", RunFolder(project)))
    symptom = Failure("mutual-exclusion", None, "", "", ())
    bug = Failure("mutual-exclusion", None, "", "", (), also=(symptom,))

    def search(scenario, *_, **__):
        executor = CountingExecutor()
        for case in range(3):
            event_loop.run(executor.run(case))
        executor.store_activity()
        result = LockTestResult("lock", "redis", "invalid", 1, 1, str(project), {}, [bug], [], [], {}, [])
        return result, Outcome(scenario, RunFolder(project), results)

    monkeypatch.setattr(runner, "run", search)
    totals = json.loads(fencepost("fuzz", "redis-py", "--for", "30s", "--json", cwd=project).stdout)
    assert totals.keys() >= KEYS
    assert totals["coverage"] == dict.fromkeys(COUNTS, 0) | {"operations": 21}
    assert totals["caveats"] == {"release raised KeyError": 3}
    assert [found["claims"] for found in totals["found"]] == [["mutual-exclusion"]]
