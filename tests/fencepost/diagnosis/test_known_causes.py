"""The diagnoses of real runs, against the known causes in `bench/releases` and `bench/unseen_locks/clusters`."""

import pytest

from checker import History
from fencepost.results.diagnosis import observations
from fencepost.results.diagnosis.blame import Blame
from tests.fencepost.diagnosis import recorded_clusters

#: The failure's name, the fault at its origin, and a word of the cause and of the fix. "" means that there is none.
EXPECTED = {
    "quorum-b1": ("lease ended early", "lock1's clock", "wall clock", "monotonic"),
    "quorum-b2": ("lost grant", "lock1 was killed", "lock1 had missed", ""),
    "quorum-b3": ("served without a majority", "lock1 was cut off", "lock1 gave a definite", "majority"),
    "quorum-b4": ("lost grant", "lock3 were killed", "restart of all", "lease"),
    "backup-b1": ("lost grant", "gamma, the leader, was cut off", "", ""),
    "backup-b2": ("lost grant", "gamma were killed", "without a write", ""),
    "backup-b3": ("lease did not end", "beta, the leader, could not send", "new leader", "inherits"),
    "nats-7564": ("lost grant", "n2 and n3 (the leader) lost power", "without a write", ""),
    "nats-7567": ("lost grant", "n3, the leader, lost power", "without a write", ""),
    "etcd-14685": ("token went back", "e2 lost power before", "", ""),
    "etcd-15247": ("lost renewal", "disk-stall", "", ""),
    "etcd-12535": ("replicas diverged", "(n1) was stopped", "(n1) lacks", ""),
    "zookeeper-4925": ("replicas diverged", "(z1) was killed", "(z1) lacks", ""),
    "ra-336": ("partial outage", "lock1 took over after its restart", "", ""),
    "ra-336-story": ("partial outage", "(lock1) took over after its restart", "", ""),
    "ra-lost-renewal": ("lost renewal", "(lock1), the leader, was cut off", "(lock1) confirmed a renewal", "majority"),
    "ra-searched-renewal": ("lost renewal", "lock2, the leader, was cut off", "", ""),
    "pysyncobj-202": ("lost grant", "p1 was killed", "", ""),
    "pysyncobj-snapshot": ("token went back", "p1, the leader, was cut off", "", ""),
}


def diagnosis_of(bug):
    finding, diagnosis = recorded_clusters.load(bug).violation()
    assert finding is not None
    return diagnosis


@pytest.mark.parametrize("bug", EXPECTED)
def test_the_diagnosis_fits_the_known_cause(bug):
    name, fault, cause, fix = EXPECTED[bug]
    found = diagnosis_of(bug)
    assert found.name == name
    assert fault in found.when
    assert cause in found.cause if cause else not found.cause
    assert fix in found.fix if fix else not found.fix


def test_a_lock_that_the_server_ended_is_not_called_a_lost_write():
    assert diagnosis_of("backup-b4") is None


@pytest.mark.parametrize(("bug", "leader"), [("pysyncobj-snapshot", "p3"), ("etcd-14685", "e2")])
def test_the_new_leader_is_not_blamed_for_what_the_old_one_answered_on_its_return(bug, leader):
    assert leader not in diagnosis_of(bug).summary


def test_a_clock_jump_beside_a_kill_is_not_blamed():
    assert diagnosis_of("etcd-13766").cause == ""


def test_a_deposed_leader_that_still_claims_to_lead_was_not_elected():
    elections = [text for _, text in diagnosis_of("backup-b1").seen if "leads by now" in text]
    assert {text.split()[0] for text in elections} == {"beta"}


def test_a_call_that_the_test_killed_does_not_make_a_stuck_lock_an_outage():
    recording = recorded_clusters.load("backup-b3")
    finding, _ = recording.violation()
    assert not observations.observe(Blame(finding, History.of(recording.events), [], 3)).shown_as
