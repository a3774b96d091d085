"""The work of a check grows linearly with a run's calls and faults. It is counted in executed lines, not timed."""

from __future__ import annotations

import sys
from collections import Counter
from dataclasses import replace

import pytest

import checker
from tests.checker import chaos_history
from tests.sampling import first_quick


def lines_executed(lock: str, fresh: float, faults: int, calls_per_fault: int = 8) -> Counter:
    """Return how often the lines of each function were executed."""
    history = checker.History.of(chaos_history.events(faults, calls_per_fault, fresh))
    options = replace(chaos_history.options(lock), prefilter=True)
    counts = Counter()

    def trace(frame, *_):
        counts[frame.f_code.co_qualname] += 1
        return trace

    previous = sys.gettrace()
    sys.settrace(trace)
    try:
        results = checker.check(history, chaos_history.CLAIMS, options)
    finally:
        sys.settrace(previous)
    assert not results.violated
    return counts


@pytest.mark.parametrize("fresh", [pytest.param(0, marks=pytest.mark.slow), 0.95])
@pytest.mark.parametrize("lock", first_quick(chaos_history.LOCKS, 1))
def test_four_times_the_run_is_about_four_times_the_work(lock, fresh):
    checker.check(chaos_history.events(10, 8, fresh), chaos_history.CLAIMS, chaos_history.options(lock))  # for imports
    assert lines_executed(lock, fresh, 120).total() / lines_executed(lock, fresh, 30).total() < 4.5


@pytest.mark.slow
def test_no_function_grows_much_faster_than_the_run():
    """A quadratic function shows here long before it dominates the total. It would grow a hundredfold."""
    checker.check(chaos_history.events(10, 8, 0), chaos_history.CLAIMS, chaos_history.options("session"))
    short, long = (lines_executed("session", 0, faults, calls_per_fault=20) for faults in (30, 300))
    growth = {function: long[function] / count for function, count in short.items() if count >= 200}
    assert {function: factor for function, factor in growth.items() if factor > 30} == {}
