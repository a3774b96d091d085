"""Which chances a replay needs, and which stories have tested a fix without one."""

from dataclasses import replace

import pytest

import checker
from checker.chance_counts import FAILOVER, NO_FAULT, ONE_HOLDER, Count, FaultCounts
from fencepost.results.bugs import fair_replay
from tests.checker import script
from tests.fencepost.results.constructed import OVERLAP
from tests.fencepost.typed import written

KILL = 'nemesis kill {"fault": "f1", "action": "injected", "targets": ["n1"], "evidence": "seen"}\n'
FINAL = 'nemesis phase {"name": "final"}\n'
HELD, RELEASE, ASKS = "0 acquire a\n0 ok 1\n", "0 release a 1\n0 ok\n", "1 acquire a\n"
SECOND, ERROR, TOLD = f"{ASKS}1 ok 2\n", f"{ASKS}1 fail unavailable\n", "0 renew a 1\n0 fail not-held\n"
SERVED, WAITS = "1 acquire b\n1 ok 5\n", f"{ASKS}@ 1\n1 fail held\n"


def chances(count):
    return dict.fromkeys((NO_FAULT, "kill", FAILOVER), FaultCounts(1, 1, {ONE_HOLDER: Count(count)}))


@pytest.mark.parametrize(
    ("history", "claim", "count", "across"),
    [
        (HELD + KILL + SECOND, OVERLAP, 1, ("kill", NO_FAULT)),
        (HELD + KILL + SECOND, OVERLAP, 0, ()),
        (KILL + HELD + SECOND, OVERLAP, 1, (NO_FAULT,)),
        (HELD + SECOND + KILL, OVERLAP, 1, (NO_FAULT,)),
        (HELD + KILL, OVERLAP, 1, ()),
        (HELD + KILL + SECOND, "of another release", 1, ()),
        (HELD + KILL + ASKS + "1 ok 1", "linearizable", 1, ()),
    ],
)
def test_a_violation_spans_the_counted_faults_between_its_calls(history, claim, count, across):
    events = script.events(history)
    assert fair_replay.spanned(claim, replace(checker.check(events), chances=chances(count)), events) == across


@pytest.mark.parametrize(
    ("history", "counts"),
    [
        pytest.param(HELD + TOLD + FINAL, True, id="told of its loss"),
        pytest.param(HELD + FINAL + TOLD, False, id="told after the story"),
        pytest.param(HELD + ASKS + RELEASE + "1 ok 2", True, id="waited for the release"),
        pytest.param(HELD + RELEASE + SECOND, False, id="asked after the release"),
        pytest.param(HELD + ASKS + RELEASE + "1 fail unavailable", False, id="failed beside the release"),
        pytest.param(HELD + ASKS + "0 release a 1\n0 fail not-held\n1 ok 2", False, id="the release failed"),
        pytest.param(HELD + ASKS + "0 inspect a\n0 ok 1\n1 ok 2", False, id="no release"),
        pytest.param(HELD + SERVED + WAITS + KILL, True, id="kept waiting before a later fault"),
        pytest.param(HELD + RELEASE + HELD + SERVED + WAITS, True, id="kept waiting by a second grant"),
        pytest.param(HELD + "1 inspect b\n1 ok null\n" + WAITS, False, id="its node granted nothing"),
        pytest.param(KILL + ERROR, True, id="the first acquire fails closed"),
        pytest.param(KILL + SECOND, False, id="it is granted"),
        pytest.param(HELD + KILL + ERROR, False, id="no new leader answered the rival"),
    ],
)
def test_which_stories_count_without_a_chance(history, counts, tmp_path):
    written(tmp_path / "history.jsonl", script.events(history))
    assert bool(fair_replay.missing(OVERLAP, [FAILOVER], chances(0), tmp_path / "history.jsonl")) is not counts


def test_random_calls_always_need_their_chance():
    assert [bool(fair_replay.missing(OVERLAP, ["kill"], chances(count))) for count in (0, 1)] == [True, False]
