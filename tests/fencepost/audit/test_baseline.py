"""Which runs of a baseline an audit must repeat, and which of its bugs it must replay."""

import pytest

from fencepost.basics.atomic_files import write_json
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.gates.audit import baseline
from tests.fencepost.audit.calm_scenario import CALM
from tests.fencepost.suites.made_up_runs import Story


@pytest.fixture(autouse=True)
def table_as_its_runs(monkeypatch):
    monkeypatch.setattr(baseline, "FaultTable", list)


def stored(store, *, is_violated=False, **ending):
    run = (Story().overlap(1) if is_violated else Story()).run(store)
    write_json(RunFolder(run.folder).results, run.results | {"run": run.results["run"] | ending})
    RunFolder(run.folder).scenario.write_text(f"name: load{CALM}")
    return RunFolder(run.folder)


def audit(folder, *bugs):
    earlier = [{"sentence": "Two holders", "scenario": "load", "build": "old", **bug} for bug in bugs]
    write_json(folder / "statement.json", {"predicate": {"earlierBugs": earlier}})
    (folder / "SHA256SUMS").touch()
    return baseline.Baseline(folder)


@pytest.mark.parametrize(
    ("run", "required", "bugs"),
    [
        ({}, ["load"], 0),
        ({"is_violated": True}, ["load"], 1),
        ({"is_violated": True, "expected": True}, [], 0),
        ({"is_violated": True, "test_failure": {"test": "other/1"}}, [], 0),
    ],
    ids=["pass", "violation", "planted bug", "copy of a test's failure"],
)
def test_only_real_runs_count(tmp_path, run, required, bugs):
    stored(tmp_path / "runs", **run)
    before = audit(tmp_path)
    assert (before.left_out([]), before.left_out(before.runs), len(before.reports)) == (required, [], bugs)


def test_bugs_are_inherited_until_they_are_withdrawn_and_their_replays_need_no_repeat(tmp_path):
    replay = stored(tmp_path / "runs", is_violated=True).in_store
    bugs = {"id": "open", "runs": [replay]}, {"id": "fixed", "fate": "fixed"}, {"id": "gone", "withdrawn": True}
    before = audit(tmp_path, *bugs)
    assert ([report.bug.id for report in before.reports], before.left_out([])) == (["open", "fixed"], [])


def test_an_audit_counts_each_finished_run_and_a_store_only_the_last(tmp_path):
    first, last, unfinished = (stored(tmp_path / "runs") for _ in range(3))
    unfinished.results.unlink()
    store = baseline.Baseline(tmp_path / "runs")
    assert (store.table, store.left_out([])) == ([last], [])
    assert audit(tmp_path).table == [last, first]


def test_a_baseline_without_runs_is_refused(tmp_path):
    with pytest.raises(UserError, match="has no runs"):
        baseline.Baseline(tmp_path)
