"""The words for a claim's counts."""

import pytest

from checker import Verdict, judged_summary
from checker.verdict import ClaimResult


@pytest.mark.parametrize(
    ("claim", "numbers", "judged", "words"),
    [
        ("leases", {"early": 0, "latest_s": 0.0}, 1, "1 lease"),
        ("leases", {"early": 0, "latest_s": 0.25}, 1200, "1,200 leases; the latest ended 0.25 s late"),
        ("ghosts", {"keys": 2, "not_had": 0}, 0, ""),
        ("fencing", {"grants": 17}, None, "the tokens of 17 grants"),  # stored before `judged` was
    ],
)
def test_only_counts_that_say_something_are_shown(claim, numbers, judged, words):
    assert judged_summary.describe(claim, ClaimResult(Verdict.VALID, (), numbers, judged)) == words
