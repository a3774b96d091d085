"""A suite whose time is too short says so while it runs, with a time that suffices."""

import re
from types import SimpleNamespace

import pytest

from fencepost.campaigns.locktest.planning import time_needed
from fencepost.gates.suites.planning import Plan
from fencepost.gates.suites.short_budget import ShortBudget
from fencepost.scenario.suite_file import SuiteEntry
from tests.fencepost.audit.calm_scenario import CALM
from tests.fencepost.locktest.planning.started_progress import started


def advised_s(warnings):
    return [60 * int(re.search(r"--for (\d+)m", warning)[1]) for warning in warnings]


@pytest.mark.parametrize(
    ("place", "budget_s", "width", "advice"),
    [
        ("local", 150, 1, [240]),
        ("local", 240, 1, []),
        ("local", 150, 2, []),
        ("sim", 150, 1, []),
        ("local", None, 1, []),
    ],
)
def test_scenarios_that_cannot_fit_are_reported_before_the_first_run(tmp_path, place, budget_s, width, advice):
    (file := tmp_path / "load.yaml").write_text(CALM.replace("sim", place).replace("2s", "100s"))
    warnings = []
    ShortBudget(Plan([SuiteEntry(file)] * 2, seed=0, budget_s=budget_s, width=width), warnings.append).check_plan(0)
    assert advised_s(warnings) == advice


def test_the_forecast_of_a_test_gives_a_time_for_the_whole_suite(tmp_path):
    (file := tmp_path / "test.yaml").write_text("library: redis-py\ntest: {}\n")
    entries, warnings = [SuiteEntry(file)] * 2, []
    plan = Plan(entries, seed=0, budget_s=360)
    job, budget = plan.next(0), ShortBudget(plan, warnings.append)
    progress, agenda, now = started()
    with time_needed.reported_to(lambda seconds: budget.forecast(job, seconds)):
        for required_s in (100, 160, 160):  # the total stays the same
            now[0], agenda.required_s, agenda.needed_s, agenda.spare_s = 40, required_s, 780, 130
            progress.forecast()
    [suite_s] = advised_s(warnings)
    assert 400e9 <= Plan(entries, seed=0, budget_s=suite_s).next(0).entry.budget_ns < 460e9
    budget.tested(job, SimpleNamespace(needs_s=None))
    assert plan.notes() == []
    budget.tested(job, SimpleNamespace(needs_s=200))
    assert advised_s(plan.notes()) < [suite_s]
    budget.tested(job, SimpleNamespace(needs_s=400))
    assert advised_s(plan.notes()) == [suite_s]
