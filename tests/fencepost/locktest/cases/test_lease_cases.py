"""A case about a fraction of a lease passes only if a lock that rounds it would have failed."""

import math

import pytest

import checker
from checker.history import History
from fencepost.campaigns.locktest.cases import lease_cases, requirements
from fencepost.campaigns.locktest.cases.baseline_cases import OWN
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.checker import script


@pytest.fixture(scope="module")
def cases():
    return {case.name: case for case in lease_cases.cases(subject_of(for_test("redis-py", LockTestSpec())))}


@pytest.mark.parametrize(
    ("name", "lease_ms", "asked_s", "stalled_s", "stall", "is_missed"),
    [
        ("fractional-lease", 2950, 1.1, 5, '{"ms": 1600}', True),
        ("fractional-lease", 2950, 1.1, 4.2, '{"ms": 1600, "node": "n1"}', True),
        ("fractional-lease", 2950, 1.1, 2.9, '{"ms": 1600}', False),  # over before a lease of 2 s ends
        ("fractional-lease", 2950, 1.1, 6, '{"ms": 1600}', False),  # after the whole lease
        ("fractional-lease", 2950, 4, 6, '{"ms": 1600}', True),
        ("subsecond-lease", 500, 1.1, 2, '{"ms": 1000}', True),
        ("subsecond-lease", 500, 1.1, 3, '{"ms": 1000}', False),
        ("subsecond-lease", 500, 1.6, 3, '{"ms": 1000}', True),
    ],
)
def test_the_waiter_must_be_able_to_see_an_early_end(
    name, lease_ms, asked_s, stalled_s, stall, is_missed, cases, tmp_path
):
    """The lease begins at 1 s, and the stall ends at `stalled_s`."""
    ask = f'acquire k4 lease_ms={lease_ms} step="{{}}"'.format
    text = f"@ 1\n0 {ask(OWN)}\n0 ok\n@ {asked_s}\n1 {ask('waiter')}\n@ {stalled_s}\nnemesis busy {stall}\n@ 7\n1 ok"
    evidence = requirements.Evidence(History.of(script.events(text)), checker.Results({}, {}, {}, 0), tmp_path)
    reasons = [requirement(evidence) for requirement in cases[name].requires]
    assert any(isinstance(reason, requirements.Late) for reason in reasons) is is_missed


@pytest.mark.parametrize(
    ("rounded", "lease_ms", "lost_s"),
    [(math.floor, 1000, 0.4), (math.floor, 3000, 0.9), (round, 1000, 0.4), (round, 3000, 0.4), (round, 10_000, 0.4)],
)
def test_each_way_to_round_a_lease_ends_one_early(rounded, lease_ms, lost_s):
    """The lock keeps at least a second, since servers refuse a lease of 0."""
    subject = subject_of(for_test("redis-py", LockTestSpec(lease_ms=lease_ms)))
    steps = (step for case in lease_cases.cases(subject) for step in case.scenario.workload.steps if step.id == OWN)
    leases_s = [dict(step.value)["lease_ms"] / 1000 for step in steps]
    assert max(lease_s - max(1, rounded(lease_s)) for lease_s in leases_s) > lost_s
