"""A node's exit is identified by its dying message, and excused only until the node has outlived its fault."""

import json

import pytest

from checker import panics
from cluster.places.processes.node_log import NodeLog
from tests.checker.claims.timed_lines import acquire, check, fault, outcome

GO_TRACE = "\n\ngoroutine {n} [running]:\n" + "main.apply(0xc000{n})\n\t/src/main.go:{n} +0x1f\n" * 20
LOGS = [
    "panic: tocommit({n}) is out of range for member 8e9e{n}c5" + GO_TRACE,
    "panic: no snapshot [recovered]\n\tpanic: no snapshot" + GO_TRACE,
    "fatal error: concurrent map writes" + GO_TRACE,
    "thread 'main' panicked at src/raft.rs:{n}:5:\nterm {n} is stale\nnote: run with `RUST_BACKTRACE=1`",
    "thread 'main' panicked at src/raft.rs:{n}:5:\nthe log has a gap\nstack backtrace:" + "\n  {n}: raft::step" * 20,
    'Exception in thread "main" java.io.IOException: epoch {n} is old\n\tat Peer.load(Peer.java:{n})',
    "Traceback (most recent call last):\n  File 'node.py', line {n}\nKeyError: 'k{n}'",
    '{{"level":"fatal","ts":"{n}","msg":"cannot open the WAL","error":"segment {n}"}}',
    '{{"t":{n},"s":"F","c":"ASSERT","msg":"Invariant failure"}}\n{{"t":{n},"s":"I","msg":"bye"}}',
    "12:00:{n} [FTL] the store is corrupt at {n}",
]
EXIT = "nemesis exit " + json.dumps({"node": "n1", "says": "n1 exited with code 2; its log ends:\n panic: oops"})


def test_a_message_is_told_by_its_words_alone_however_long_its_stack_trace(tmp_path):
    def message(log, number):
        path = tmp_path / "node.log"
        path.write_text(f"started as node {number}\n{log.format(n=number)}\n")
        return panics.message(NodeLog(path).tail().splitlines()[1:])

    messages = [message(log, 7) for log in LOGS]
    assert messages == [message(log, 4096) for log in LOGS]
    assert len({*messages, ""}) == len(LOGS) + 1
    assert message("java.io.IOException: a peer is gone\nshutting down", 1) == ""


STALL, REMOVAL = fault("disk-stall", "n1", 8, 9), fault("membership", "n1", 8, 9)


@pytest.mark.parametrize("earlier", [STALL, REMOVAL], ids=["disk", "removal"])
@pytest.mark.parametrize(
    ("since", "excused"),
    [
        ([], True),
        (fault("kill", "n2", 10, 11), True),
        (fault("kill", "n1", 10, 11), False),
        ([(9.5, EXIT), *fault("partition", "n1", 10, 11)], True),
        (acquire(10, 1), False),
        (acquire(10, 1, "fail no-leader"), True),
        (acquire(8.5, 1, took=2), True),
        ([(10, '1 acquire a lease_ms=8000 node="n2"'), (10.1, "1 ok")], True),
    ],
    ids=["nothing", "other's fault", "own fault", "had given up", "served", "refused", "earlier call", "other served"],
)
def test_a_limit_ends_once_the_node_has_served_or_has_its_next_fault(earlier, since, excused):
    if earlier is STALL and (9.5, EXIT) in since:
        excused = False  # the second process never met the stall
    assert (outcome(check("crashes", [*earlier, *since, (12, EXIT)])) != "invalid") is excused
