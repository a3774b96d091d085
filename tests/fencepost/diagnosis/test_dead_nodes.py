"""A grant from a dead node is the client's mistake, unless the client may have turned to another node."""

import pytest

import checker
from fencepost.results.diagnosis import mistakes
from fencepost.results.diagnosis.blame import Blame
from tests.fencepost.diagnosis.cluster_histories import call, fault, grant, history

REFUSED = "info raised ConnectionRefusedError"


@pytest.mark.parametrize(
    ("then", "mistake"),
    [
        (call(5, 1, "release", REFUSED), "failing open"),
        (call(5, 1, "release", "ok"), None),
        (call(5, 1, "release", "info timeout"), None),
        (call(4, 1, "acquire", "fail held", "other") + call(5, 1, "release", REFUSED), None),
    ],
)
def test_a_grant_through_a_dead_node(then, mistake):
    run = history(grant(1, 2), fault("kill", "n1", 2, 9), grant(3, 1), then)
    finding = checker.check(run, ["mutual-exclusion"]).claims["mutual-exclusion"].findings[0]
    found = mistakes.recognize(Blame(finding, run, (), 4))
    assert (found and found.name) == mistake
