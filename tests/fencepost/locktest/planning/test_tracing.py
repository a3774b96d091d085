"""Which of the recorded requests get cases."""

import pytest

from checker.history import History
from cluster.wire.log import Record
from fencepost.campaigns.locktest.cases import baseline_cases, baseline_requests
from tests.checker import script

MS = 10**6


def names(situation, exchanges):
    """Return the requests of an acquire in the first second. `exchanges` are (ms, node, request, reply)."""
    events = script.events("0 acquire k1 lease_ms=3000 wait_ms=0\n@ 1\n0 fail held")
    wire = []
    for ms, node, request, reply in exchanges:
        wire.append(Record(len(wire), ms * MS, "request", "client-0", node, 1, request))
        wire.append(Record(len(wire), ms * MS, "reply", "client-0", node, 1, reply, of=len(wire) - 1))
    return [one.name for one in baseline_requests.requests(situation, History.of(events), wire, 2)]


def test_handshakes_and_queued_commands_get_no_cases():
    exchanges = [("HELLO", "value"), ("GET", "nil"), ("MULTI", "OK"), ("SET", "QUEUED"), ("EXEC", "list")]
    assert names(baseline_cases.ACQUIRE, [(1, "n1", *one) for one in exchanges]) == ["GET", "EXEC"]


@pytest.mark.parametrize(("nodes", "count"), [(1, 2), (3, 3)])
def test_a_retry_loop_is_cut_after_each_server_was_asked(nodes, count):
    exchanges = [(100 * turn, f"n{node}", "SET", "nil") for turn in range(1, 6) for node in range(nodes)]
    assert len(names(baseline_cases.REFUSED, exchanges)) == count
