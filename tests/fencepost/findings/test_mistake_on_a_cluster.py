"""A client's mistake that one server shows without a fault is not reported again for a cluster."""

from dataclasses import replace

import pytest

from fencepost.diagnosis.mistakes import NO_HEARTBEAT
from fencepost.results.same_bug import Clues, within_a_test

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
