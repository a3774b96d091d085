"""A pause inside an acquire excuses two holders only if the grant can have come before it."""

import pytest

from checker import Options, Plan, Promises
from cluster.wire.log import Record
from fencepost.runs.analysis import judging
from fencepost.runs.analysis.record import Rules
from tests.checker import script

PAUSE = 'nemesis client-pause {"fault": "f1", "targets": ["client-0"], "action": "%s"}'
#: Client 1 acquires while client 0 is paused from 1 s to 5 s, inside an acquire that succeeds at 5.5 s.
HISTORY = f"""
    nemesis phase {{"name": "main", "clients": 2}}
    0 acquire a lease_ms=3000
    @ 1
    {PAUSE % "inject"}
    {PAUSE % "injected"}
    @ 4.5
    1 acquire a lease_ms=3000
    1 ok grant=2
    @ 5
    {PAUSE % "heal"}
    {PAUSE % "healed"}
    @ 5.5
    0 ok grant=1
    @ 6
    0 release a grant=1
    0 %s
    @ 8
    1 release a grant=2
    1 ok
"""
CONFIRMS, DENIES, SILENT = "ok", "fail not-held", "ok unconfirmed=true"
BEFORE, AFTER, BETWEEN_CALLS = 0.5, 5.2, 7


def exclusion(requests, release):
    wire = []
    for at_s, label, reply in requests:
        route, time, file = ("client-0", "n1", 1), round(at_s * 1e9), "KEY" in label
        wire.append(Record(len(wire), time, "request", *route, label, file=file))
        wire.append(Record(len(wire), time + 1, "reply", *route, reply, of=len(wire) - 1, file=file))
    rules = Rules(("mutual-exclusion",), Options(promises=Promises(lease="renewed"), plan=Plan(clients=2), nodes=1))
    return judging.judge(script.events(HISTORY % release), rules, wire).claims["mutual-exclusion"]


GRANT, READ, WRITE = (BEFORE, "SET", "OK"), (BEFORE, "GET", "nil"), (AFTER, "HSET", "1")
CREATES = BEFORE, "create KEY.guard", "done"
ACQUIRES = {
    "nothing follows the grant": ([GRANT], SILENT, "valid"),
    "a read follows it": ([GRANT, (AFTER, "GET", "value")], SILENT, "valid"),
    "a refused write follows it": ([GRANT, (AFTER, "EVAL 1a2b", "0")], SILENT, "valid"),
    "a heartbeat follows it": ([GRANT, WRITE, (BETWEEN_CALLS, "HSET", "0")], SILENT, "valid"),
    "a script that answers nil may have granted": ([(BEFORE, "EVAL 1a2b", "nil"), WRITE], DENIES, "valid"),
    "a write follows it, and the lock is reported lost": ([GRANT, WRITE], DENIES, "valid"),
    "a write follows it, and the lock is confirmed": ([GRANT, WRITE], CONFIRMS, "invalid"),
    "a write follows it, and nothing shows to which key": ([GRANT, WRITE], SILENT, "unknown"),
    "the only write comes after the pause": ([READ, WRITE], SILENT, "invalid"),
    "so it does for a lock that is lost later": ([READ, WRITE], DENIES, "invalid"),
    "a file of the lock is written after the pause": ([CREATES, (AFTER, "create KEY.ID", "done")], SILENT, "invalid"),
    "a guard file is removed after the pause": ([CREATES, (AFTER, "unlink KEY.guard", "done")], SILENT, "valid"),
}


@pytest.mark.parametrize("name", ACQUIRES)
def test_a_pause_excuses_no_write_that_follows_it(name):
    requests, release, expected = ACQUIRES[name]
    result = exclusion(requests, release)
    assert (result.verdict, len(result.excused)) == (expected, expected == "valid")
