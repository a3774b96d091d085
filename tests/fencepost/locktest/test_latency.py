"""A slow proxy is not the lock's fault."""

import pytest

import checker
from checker import Options, Promises
from cluster.wire.log import Record
from fencepost.runs.results import proxy_false_alarms
from tests.checker import script

MS = 10**6
WAIT = """
0 acquire a lease_ms=3000 wait_ms=0
0 ok
0 release a
0 ok
@ 1
0 acquire a lease_ms=3000 wait_ms=4000
@ 11
0 info gave up
"""


@pytest.mark.parametrize("claim", ["available", "timely"])
@pytest.mark.parametrize(
    ("round_trip_ms", "every_ms", "verdict"), [(1, 2, "invalid"), (50, 100, "unknown"), (4900, 5000, "invalid")]
)
def test_only_slow_round_trips_cast_doubt_on_a_wait(claim, round_trip_ms, every_ms, verdict):
    results = checker.check(script.events(WAIT), [claim], Options(promises=Promises()))
    wire = []
    for ms in range(1001, 11_000, every_ms):
        wire.append(Record(len(wire), ms * MS, "request", "client-0", "n1", 1, "SET"))
        wire.append(Record(len(wire), (ms + round_trip_ms) * MS, "reply", "client-0", "n1", 1, "nil", len(wire) - 1))
    assert results.verdict == "invalid"
    assert proxy_false_alarms.discounted(results, wire, 2).verdict == verdict
