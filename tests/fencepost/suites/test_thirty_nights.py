"""An unfixed race is seldom called fixed within a month of commits, and a real fix is."""

import pytest

from bench.false_fixes import nights_to_fix, of_coins, of_suite
from tests.fencepost.suites.team import Runs

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("rate", [0.3, 0.1, 0.7])]


@pytest.mark.parametrize("runs_max", [5, 100])
def test_at_most_one_team_in_twenty_sees_a_false_fix(rate, runs_max):
    results = [nights_to_fix(of_coins(rate, seed, runs_max), rate) for seed in range(300)]
    assert results.count(None) <= 0.05 * len(results)


def test_a_whole_suite_waits_for_the_real_fix(rate, tmp_path):
    assert nights_to_fix(of_suite(rate, 1, tmp_path / "team", Runs(tmp_path / "runs")), rate) in (1, 2, 3)
