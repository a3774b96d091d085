"""Which failures of a cluster a bug that needs no fault explains."""

from dataclasses import replace

import pytest

from fencepost.results.bugs.bug_marks import Basis, Mark
from fencepost.results.bugs.same_bug import Clues, within_a_test
from fencepost.results.diagnosis.mistakes import NO_HEARTBEAT

DENIED = Clues("answers", "hold", runs=frozenset("a"), faultless=True, call="release", kind="denied")
ON_CLUSTER = replace(DENIED, cause="contention", runs=frozenset("b"), fault=("no-fault", ""))


def test_the_same_violation_on_a_cluster_joins_the_entry_that_names_the_mistake():
    assert within_a_test([[replace(DENIED, mistake=NO_HEARTBEAT)]], ON_CLUSTER) == 0


@pytest.mark.parametrize(
    ("mistake", "change"),
    [(None, {}), (NO_HEARTBEAT, {"call": "renew"}), (NO_HEARTBEAT, {"kind": "other"}), (NO_HEARTBEAT, {"fault": None})],
)
def test_any_other_violation_gets_its_own_entry(mistake, change):
    assert within_a_test([[replace(DENIED, mistake=mistake)]], replace(ON_CLUSTER, **change)) is None


RENEWAL = Clues("mutual-exclusion", "at-expiry", runs=frozenset("a"), faultless=True, kind="overlap")


def after(fault, weakness, claim="mutual-exclusion"):
    marks = (Mark(Basis.WEAKNESS, weakness, f"{claim}: held"),)
    return Clues(claim, (claim, "held"), marks, frozenset([fault]), fault=(fault, "leader"), kind="overlap")


def test_a_lock_that_is_safe_without_its_fault_has_another_bug():
    stopped = after("stop", "an outage")
    calm = replace(stopped, fault=("no-fault", ""), faultless=True, marks=())
    assert within_a_test([[RENEWAL]], stopped) is None
    assert within_a_test([[RENEWAL, replace(calm, cause="another lock")]], stopped) is None
    assert within_a_test([[RENEWAL, calm]], stopped) == 0
    assert within_a_test([[RENEWAL]], replace(stopped, precedes_fault=True)) == 0


@pytest.mark.parametrize(("weakness", "entry"), [("a restart of several nodes", None), ("an outage", 0)])
def test_a_stale_token_under_another_class_of_fault_is_another_bug(weakness, entry):
    bug = [after("stop", "an outage"), after("stop", "an outage", "fencing")]
    assert within_a_test([bug], after("kill", weakness, "fencing")) == entry


@pytest.mark.parametrize("claim", ["answers", "mutual-exclusion"])
def test_what_needs_a_restart_of_a_single_server_is_another_bug(claim):
    bug = [replace(RENEWAL, violated=frozenset(["answers", "mutual-exclusion"]))]
    restarted = Clues(claim, "server-restart", runs=frozenset("b"), on_server=True, kind="overlap")
    assert within_a_test([bug], restarted) is None
    assert within_a_test([bug], replace(restarted, faultless=True)) == 0
