"""A finding's typed details do not depend on the wording of its message."""

import json
from dataclasses import replace

import pytest

import checker
from checker import details
from fencepost.results.diagnosis import first_violations
from fencepost.results.stored_results import finding_of
from tests.fencepost.violations import two_holders


def test_the_details_of_a_stored_finding_are_those_of_the_checker():
    (finding,) = checker.check(two_holders().events(), ["mutual-exclusion"]).claims["mutual-exclusion"].findings
    assert (finding.details.holder, finding.details.rival) == tuple(call.index for call in finding.operations)
    assert finding_of(json.loads(json.dumps(finding.to_dict()))).details == finding.details


@pytest.mark.parametrize("failure", ["n1 failed at 9.050000 s: KeyError", "n1 and n2 both led term 1"])
def test_a_node_s_failure_keeps_its_time_in_an_old_result_and_in_other_words(failure):
    events = two_holders().events()
    today = checker.Finding("agreement", checker.Verdict.INVALID, "reworded", data=details.of_failure(failure))
    old = finding_of(replace(today, message=f"broken invariant: {failure}", data={"kind": "failure"}).to_dict())
    assert first_violations.shown_at(old, events) == first_violations.shown_at(today, events) < len(events) - 1
