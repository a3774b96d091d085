"""A fault is blamed only if it is the only explanation, or an experiment has shown that the bug needs it."""

import pytest

from checker import Promises
from fencepost.results.diagnosis import clusters
from fencepost.results.diagnosis.clusters import Experiment
from tests.fencepost.diagnosis.cluster_histories import call, denied, fault, grant, history, leader
from tests.fencepost.diagnosis.failovers import FAILOVER, PINNED, citing

ONE_COUNTER = Promises(tokens="all-keys", connects_to="assigned")


def diagnosed(*parts, experiment=None, promises=PINNED):
    run = history(leader(0, "n1"), *parts)
    finding = citing("mutual-exclusion", run.by_key["k"][0], run.by_key["k"][-1])
    return clusters.diagnose(finding, run, promises, experiment) or clusters.Diagnosis("", "")


def jump(node, seconds, start_s, end_s=None):
    return fault("clock", node, start_s, end_s, clock="wall", jump=seconds * 10**9)


#: Shifts around a lease of 60 s from n1, which lasts from 5 s to 11 s, and whether they are its cause.
SHIFTS = {
    "forward": (jump("n1", 55, 7), True),
    "forward and back again": (jump("n1", 55, 7, 8), True),
    "in two steps": (jump("n1", 30, 7) + jump("n1", 30, 8), True),
    "set right": (jump("n1", -120, 1, 7), True),
    "fast": (fault("clock", "n1", 6, clock="wall", rate=20), True),
    "slow": (fault("clock", "n1", 6, clock="wall", rate=0.1), False),
    "too little": (jump("n1", 50, 7), False),
    "back": (jump("n1", -120, 7), False),
    "back and forward again": (jump("n1", -120, 7, 8), False),
    "ahead throughout": (jump("n1", 120, 1), False),
    "behind throughout": (jump("n1", -120, 1), False),
    "of a follower": (jump("n3", 120, 7), False),
    "beside a kill": (jump("n1", 120, 7) + fault("kill", "n2", 8, 9), False),
    "also lost without it": (jump("n1", 120, 7, 8) + grant(20, 1, key="a") + grant(21, 2, key="a"), False),
}


@pytest.mark.parametrize("name", SHIFTS)
def test_a_clock_is_blamed_only_if_it_used_up_the_lease(name):
    shift, blamed = SHIFTS[name]
    found = diagnosed(grant(5, 1), shift, grant(11, 3))
    assert (bool(found.cause), "monotonic" in found.fix) == (blamed, blamed)


@pytest.mark.parametrize(("needs", "blamed"), [((), False), (("clock",), False), (("clock", "kill"), True)])
def test_a_jump_after_a_failover_needs_an_experiment(needs, blamed):
    events = grant(5, 1), fault("kill", "n1", 5.9, 9), leader(8, "n3"), jump("n3", 3600, 10, 20), grant(11, 2)
    found = diagnosed(*events, experiment=Experiment(needs))
    assert (found.name, "killed" in found.when, "forward by 3600 s" in found.when) == ("lost grant", True, True)
    assert (bool(found.cause), "monotonic" in found.fix) == (blamed, blamed)


def test_a_clock_that_is_set_right_jumps_forward():
    assert "forward by 120 s" in diagnosed(grant(5, 1), jump("n1", -120, 1, 7), grant(11, 3)).when


def test_a_harmless_shift_hides_no_cause():
    assert "majority" in diagnosed(*FAILOVER[1:], jump("n2", -5, 6)).fix


@pytest.mark.parametrize("not_with", [(), ("kill",)])
def test_the_disk_is_blamed_only_if_a_kill_is_not_enough(not_with):
    events = grant(2, 1), fault("power-cut", "n1", 5, 6), leader(8, "n3"), grant(9, 3)
    found = diagnosed(*events, experiment=Experiment(("power-cut",), not_with))
    assert bool(found.cause) == ("sync" in found.fix) == bool(not_with)


@pytest.mark.parametrize("killed", ["n1", "n1 n2 n3"])
@pytest.mark.parametrize("loss", [grant(2, 2, key="a"), call(2, 1, "release", "fail not-held", key="a")])
def test_a_kill_is_not_blamed_for_a_loss_that_also_occurs_without_it(killed, loss):
    events = grant(1, 1, key="a"), grant(5, 1), fault("kill", killed, 5.04, 6), leader(8, "n3"), grant(9, 3)
    assert diagnosed(*events).cause
    assert not diagnosed(*events, loss).cause


@pytest.mark.parametrize("earlier", [[], fault("kill", "n3", 1, 2)])
def test_a_new_leader_may_have_miscounted_since_an_earlier_fault(earlier):
    denial = call(9, 2, "release 7", "fail not-held")
    found = diagnosed(earlier, grant(5, 2, 7), *FAILOVER[2:4], denial, promises=ONE_COUNTER)
    assert bool(found.cause) == (not earlier)


def test_a_second_fault_is_a_second_explanation():
    found = diagnosed(grant(5, 3), *FAILOVER[2:4], fault("kill", "n2", 8.2, 8.5), denied(9, 3))
    assert (found.cause, "n2" in found.when) == ("", True)


def test_tokens_of_concurrent_acquires_did_not_go_back():
    slow = [(4, "2 acquire k lease_ms=60000"), (6, "2 ok 7")]
    assert diagnosed(fault("pause", "n3", 1), slow, grant(5, 1, 8)).name != "token went back"
