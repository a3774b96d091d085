"""A simulated node's record leaves out what a restart only repeats, and nothing that shows a bug."""

import pytest

from cluster.node.core import Applied
from cluster.node.log_commands import Noop, NothingDone
from cluster.places.sim.applied_entries import AppliedEntries


@pytest.mark.parametrize(
    ("again", "changed", "kept"),
    [
        ([1, 2, 3, 4, 5, 6, 7, 8], None, [1, 6, 7, 8]),
        ([1, 2, 3, 4, 5, 6], 4, [1, 3, 4, 6]),
        ([1, 2, 3, 3, 4, 5], None, [1, 3, 3, 5]),
        ([1, 2, 4, 3, 5, 6], None, [1, 4, 3, 6]),
    ],
)
def test_entries_that_are_new_different_or_out_of_order_are_kept(again, changed, kept):
    record = AppliedEntries()
    record.add(1, 0, [Applied(index, 1, Noop(), NothingDone()) for index in range(1, 7)])
    record.add(2, 0, [Applied(index, 1 + (index == changed), Noop(), NothingDone()) for index in again])
    assert [entry.index for *_, entry in record.entries] == [1, 2, 3, 4, 5, 6, *kept]
