"""Second holders that were all exempted without proof leave a run incomplete."""

import pytest

from checker.chance_counts import ONE_HOLDER, Count, FaultCounts
from checker.chances import verdicts
from checker.claims.mutual_exclusion import CLAIM
from checker.promises import Promises
from checker.verdict import COVERAGE, ClaimResult, Verdict


def applied(claim=CLAIM, lease="session", chances=0, is_run=True):
    counts = {"kill": FaultCounts(1, 1, {ONE_HOLDER: Count(chances, blind=1, unproven=1)})}
    claims = dict.fromkeys((claim, COVERAGE), ClaimResult(Verdict.VALID))
    return verdicts.applied(claims, counts, Promises(lease=lease), is_run=is_run)


@pytest.mark.parametrize(
    ("facts", "verdict"), [({}, "unknown"), ({"chances": 1}, "valid"), ({"is_run": False}, "valid")]
)
def test_only_a_run_without_any_chance_is_incomplete(facts, verdict):
    assert applied(**facts)[COVERAGE].verdict == verdict


@pytest.mark.parametrize(
    ("facts", "has_sight"), [({}, True), ({"lease": "ends"}, False), ({"claim": "fencing"}, False)]
)
def test_only_the_exclusion_of_a_lock_that_is_kept_alive_has_the_released_counts(facts, has_sight):
    assert any(result.sight for result in applied(**facts).values()) == has_sight
