"""What many runs say together: comparisons of versions, and what may be deleted."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from fencepost.commands.maintenance import retention
from fencepost.gates.suites import comparison
from fencepost.gates.suites.comparison import Change, Rate, Row
from fencepost.runs.store.index import Run

NOW = datetime(2026, 12, 20, tzinfo=UTC)


def run(day, *, scenario="s", version="lockd 1", verdict="valid", code=0):
    time = f"2026-12-{day:02}T00-00-00Z"
    return Run(f"{scenario}/{time}", time, scenario, 1, "local", verdict, code, version, verdict == "valid")


@pytest.mark.parametrize(
    ("before", "after", "change"),
    [
        ((0, 20), (12, 20), Change.WORSE),
        ((0, 20), (1, 20), Change.WORSE),
        ((4, 20), (0, 20), Change.TOO_FEW),
        ((12, 20), (0, 20), Change.BETTER),
        ((3, 20), (5, 20), Change.SAME),
        ((2, 20), (15, 20), Change.WORSE),
        ((0, 0), (1, 20), Change.MISSING),
    ],
)
def test_changes(before, after, change):
    assert Row("s", Rate(*before), Rate(*after)).change is change


def test_an_interval_has_the_true_share_in_it():
    low, high = Rate(5, 20).interval
    assert 0.11 < low < 0.12  # Wilson's for 5 of 20: 11.2% to 46.9%
    assert 0.46 < high < 0.48


def test_versions_are_compared_scenario_by_scenario():
    old = [run(day) for day in range(1, 5)]
    new = [run(day, version="lockd 2", verdict="invalid", code=1) for day in range(5, 9)]
    runs = [*old, *new, run(9, verdict="unknown", code=2)]
    (row,) = comparison.compare(comparison.runs_of_version(runs, "1"), comparison.runs_of_version(runs, "lockd 2"))
    assert (row.before, row.after, row.change) == (Rate(0, 4), Rate(4, 4), Change.WORSE)


def test_what_is_old_and_shows_nothing_may_go():
    runs = [run(day) for day in range(19, 0, -1)]
    runs[10] = run(9, verdict="invalid", code=1)
    runs.append(run(1, scenario="other"))
    gone = retention.deletable(runs, 5, timedelta(days=8), NOW)
    assert [one.time[8:10] for one in gone] == ["11", "10", "08", "07", "06", "05", "04", "03", "02", "01"]


def test_deleting_says_what_it_gave_back(tmp_path):
    one = run(1)
    (tmp_path / one.folder).mkdir(parents=True)
    (tmp_path / one.folder / "history.jsonl").write_text("x" * 1000)
    assert retention.remove(tmp_path, [one]) == 1000
    assert not (tmp_path / one.folder).exists()
