"""Reports draw the hold intervals that the checker judged."""

import itertools
import random

import pytest
from msgspec import structs

import checker
from checker import Options, Promises
from fencepost.results.entries import explanation as story
from fencepost.results.entries.history_view import HistoryView
from tests.checker import script
from tests.checker.compare import waiting_history_of
from tests.fencepost.report.renewing import explain_finding

MS = 1_000_000
TWO = "0 acquire a\n0 ok\n@ {}\n1 acquire a\n1 ok\n@ 20\n2 inspect a"


def grants_of(events, options):
    return HistoryView.of(events, options).grants


def overlap(grants):
    pairs = itertools.combinations(grants, 2)
    return any(one.key == other.key and other.start < min(one.end, other.end) for one, other in pairs)


def test_bars_overlap_only_if_the_checker_finds_a_violation():
    violated = 0
    for number in range(300):
        events, clock_error = waiting_history_of(3, number)
        if events:
            invalid = bool(checker.check(events, ["mutual-exclusion"], Options(clock_error)).violated)
            overlaps = overlap(grants_of(events, Options(clock_error)))
            assert invalid or not overlaps, number
            violated += overlaps
    assert violated > 5


def test_a_renewal_counts_with_its_own_lease_and_the_clock_error():
    events = script.events("0 acquire a\n0 ok 1\n@ 1\n0 renew a 1 lease_ms=500\n0 ok\n@ 1.46\n1 acquire a\n1 ok 2")
    first, _ = grants_of(events, Options(clock_error=0.1))
    assert first.end == 1_450 * MS


@pytest.mark.parametrize(
    ("second_s", "promises", "overlaps"),
    [
        (1, Promises(), True),
        (9, Promises(), False),
        (9, Promises(lease="never"), True),
    ],
)
def test_bars_follow_the_promises(second_s, promises, overlaps):
    assert overlap(grants_of(script.events(TWO.format(second_s)), Options(promises=promises))) == overlaps


@pytest.mark.parametrize("tokens", [(1, 2, 3), ("", "", "")], ids=["tokens", "no tokens"])
def test_the_overlap_of_a_waiter_whose_lease_started_late_is_drawn(tokens):
    text = "0 acquire a\n0 ok {}\n1 acquire a\n@ 2.1\n1 ok {}\n@ 3\n2 acquire a\n2 ok {}\n@ 9\n3 inspect a"
    events = script.events(text.format(*tokens))
    explanation = explain_finding(*story.first_violation(checker.check(events)), events)
    assert explanation.both == (3_001 * MS, 4_000 * MS)
    assert [(one.client, one.end // MS) for one in grants_of(events, Options())[1:]] == [(1, 4_000), (2, 5_000)]


def test_a_damaged_history_is_still_drawn():
    draws = random.Random(1)
    damage = [{"key": None}, {"f": "x"}, {"value": {"token": "x", "lease_ms": []}}, {"process": "p"}, {"time": 0}]
    drawn = 0
    for number in range(300):
        events = [
            structs.replace(event, **draws.choice(damage)) if draws.random() < 0.1 else event
            for event in waiting_history_of(4, number)[0]
        ]
        grants = grants_of(events, Options())
        assert all(grant.start <= grant.end <= grant.believed for grant in grants)
        drawn += len(grants)
    assert drawn > 300
