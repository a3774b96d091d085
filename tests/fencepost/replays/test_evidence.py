"""How many clean runs show that a bug is gone."""

import pytest

from fencepost.results.evidence import ReplayCounts, Risk


@pytest.mark.parametrize(
    ("failures", "chances", "needed"),
    [(1, 1, [5, 13, 44]), (3, 3, [3, 5, 10]), (10, 10, [2, 3, 4]), (2, 3, [5, 11, 43]), (0, 3, [None] * 3)],
)
def test_the_clean_runs_for_each_risk(failures, chances, needed):
    assert [ReplayCounts(failures, chances).runs_left(risk) for risk in Risk] == needed


def test_clean_runs_add_up_until_a_failure_makes_them_misses():
    waiting = ReplayCounts(3, 3).with_clean(4).with_clean(5)
    assert [waiting.with_clean(runs).runs_left(Risk.NIGHTLY) == 0 for runs in (0, 1)] == [False, True]
    assert waiting.with_bug(1, 1) == ReplayCounts(4, 13)


def test_a_replay_that_has_never_failed_proves_nothing():
    assert ReplayCounts(clean=10_000).runs_left(Risk.ONCE) is None
