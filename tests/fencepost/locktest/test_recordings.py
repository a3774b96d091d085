"""Today's rules, on the recorded runs of whole tests. `replay` says how to record one."""

import pytest

from checker.faults.client_contact import SERVER_OUT
from fencepost.findings.accepted import Accepted
from fencepost.locktest.tolerance import Tolerance
from tests.fencepost.locktest.replay import replayed

CLUSTER_ROWS = ("failover", "clients split")


@pytest.mark.parametrize(
    ("name", "rows"),
    [
        ("CorrectWatchdog", ()),
        ("etcd-lock", CLUSTER_ROWS),
        ("consul", CLUSTER_ROWS),
        ("kubernetes", CLUSTER_ROWS[:1]),
        ("lockd-in-compose", CLUSTER_ROWS),
    ],
)
def test_a_correct_lock_passes(name, rows, tmp_path):
    result = replayed(name, tmp_path)
    assert (result.exit_code, result.overlaps) == (0, []), result.summary
    assert all(result.guarantees[row]["mutual-exclusion"] == "held" for row in ("no fault", *rows))


def test_zookeeper_is_safe_and_kazoo_keeps_its_ids(tmp_path):
    earlier = Tolerance(accepted={name: Accepted(name, "reported") for name in ("f5f10ee5", "f9fd7cbe", "fd7b2d55")})
    result = replayed("kazoo", tmp_path, earlier)
    assert [(one.claim, len(one.parts)) for one in result.failures] == [("available", 2), ("timely", 1)]
    assert result.exit_code == 0
    assert [(one.name, one.exempted) for one in result.overlaps] == [("cluster.split.leader", {SERVER_OUT: 1})]


def test_a_race_is_one_entry(tmp_path):
    (failure,) = replayed("GetThenDelete", tmp_path).failures
    assert (failure.claim, failure.request, failure.also) == ("mutual-exclusion", "DEL in release", ())
