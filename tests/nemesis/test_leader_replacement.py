"""When a fault gives the signal `replaced`."""

import pytest

from nemesis.injector import Fault
from nemesis.leader_replacement import LeaderReplacement
from nemesis.spec import FaultSpec

THREE, TWO = ("n1", "n2", "n3"), ("n1", "n2")
KILL = Fault("f1", "kill", ("n1",), {}, FaultSpec("kill"), "")


def cut(*links):
    return Fault("f1", "partition", THREE, {"cuts": [link.split(">") for link in links]}, FaultSpec("partition"), "")


@pytest.mark.parametrize(
    ("nodes", "fault", "before", "seen", "replaced"),
    [
        (THREE, KILL, "n1", [], False),
        (THREE, KILL, "n1", ["n1"], False),  # a new term of the same node
        (THREE, KILL, "n1", ["n2"], True),
        (THREE, KILL, "n2", [], True),
        (THREE, KILL, None, [], False),
        (THREE, KILL, None, ["n1"], False),
        (THREE, KILL, None, ["n1", "n3"], True),
        (THREE, cut("n1>n2", "n1>n3"), "n1", [], False),
        (THREE, cut("n2>n1", "n3>n1"), "n1", [], False),
        (THREE, cut("n1>n2", "n1>n3", "client-0>n2"), "n2", [], True),
        (TWO, cut("n1>n2", "n2>n1"), "n1", [], False),
        (TWO, cut("n1>n2", "n2>n1"), "n1", ["n2"], True),
    ],
)
def test_a_leader_that_the_fault_hit_must_give_way(nodes, fault, before, seen, replaced):
    replacement, calls = LeaderReplacement(nodes), []
    if before is not None:
        replacement.see(before)
    with replacement.awaited(fault, before, lambda: calls.append(1)):
        for leader in seen:
            replacement.see(leader)
    replacement.see("n9")  # after the fault
    assert bool(calls) is replaced
