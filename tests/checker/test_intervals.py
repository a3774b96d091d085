"""The interval indexes agree with a scan of all intervals."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from checker.intervals import Postponements, between, indexed

TIMES = st.integers(0, 60)
INTERVALS = st.lists(st.builds(lambda start, length: (start, start + length), TIMES, st.integers(-2, 15))).map(sorted)


@given(INTERVALS, TIMES, TIMES)
def test_overlaps(intervals, start, end):
    later = [one for one in intervals if one[1] >= start]
    assert list(indexed(intervals).since(start)) == later
    assert indexed(intervals).overlapping(start, end) == [one for one in later if one[0] <= end]
    assert list(between(intervals, start, end, lambda one: one[0])) == [
        one for one in intervals if start <= one[0] <= end
    ]


@given(INTERVALS, TIMES, st.integers(0, 10))
def test_postponements(intervals, time, reach):
    expected = time
    for start, end in intervals:
        if start <= expected + reach:
            expected = max(expected, end)
    postponements = Postponements(intervals)
    assert postponements.postpone(time, reach) == expected
    assert postponements.last_end(time) == max((end for start, end in intervals if start <= time), default=None)
