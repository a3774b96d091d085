"""The work of a check grows linearly with a run's calls and faults. It is counted in executed lines, not timed."""

from __future__ import annotations

import sys
from dataclasses import replace

import pytest

import checker
from tests.checker import chaos_history
from tests.sampling import first_quick


def lines_executed(lock: str, fresh: float, faults: int) -> int:
    history = checker.History.of(chaos_history.events(faults, 8, fresh))
    options = replace(chaos_history.options(lock), prefilter=True)
    count = 0

    def trace(*_):
        nonlocal count
        count += 1
        return trace

    previous = sys.gettrace()
    sys.settrace(trace)
    try:
        results = checker.check(history, chaos_history.CLAIMS, options)
    finally:
        sys.settrace(previous)
    assert not results.violated
    return count


@pytest.mark.parametrize("fresh", [pytest.param(0, marks=pytest.mark.slow), 0.95])
@pytest.mark.parametrize("lock", first_quick(chaos_history.LOCKS, 1))
def test_four_times_the_run_is_about_four_times_the_work(lock, fresh):
    checker.check(chaos_history.events(10, 8, fresh), chaos_history.CLAIMS, chaos_history.options(lock))  # for imports
    assert lines_executed(lock, fresh, 120) / lines_executed(lock, fresh, 30) < 4.5
