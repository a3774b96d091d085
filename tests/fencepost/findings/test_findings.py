"""Night after night: what is new, what is known, what is gone."""

from __future__ import annotations

from dataclasses import replace
from datetime import date

import pytest

from fencepost.findings import accepted
from fencepost.findings.finding import Size, State, SuiteRunCounts, TrackedBug
from fencepost.results.bugs.signature import Signature
from fencepost.scenario import ScenarioError

OVERLAP = Signature("mutual-exclusion", "overlap", ("partition",), "lockd")


def finding(*nights):
    """Seen so often in so many runs."""
    return TrackedBug(
        OVERLAP,
        "Two holders",
        ("s",),
        tuple(SuiteRunCounts(str(n), *night) for n, night in enumerate(nights)),
        Size(3, 1, 4),
    )


@pytest.mark.parametrize(
    ("nights", "state"),
    [
        ([(1, 1)], State.NEW),
        ([(1, 1), (1, 1)], State.ONGOING),
        ([(1, 1), (1, 0)], State.NOT_SEEN),
        ([(20, 12), (500, 0)], State.NOT_SEEN),
        ([(20, 12), (500, 0), (20, 3)], State.ONGOING),
    ],
)
def test_states(nights, state):
    assert finding(*nights).state is state


def test_what_an_earlier_release_resolved_is_new_when_it_returns():
    stored = TrackedBug.parse(finding((20, 12), (20, 0)).to_dict() | {"state": "resolved"})
    assert stored.state is State.RESOLVED
    assert replace(stored, nights=(*stored.nights, SuiteRunCounts("2", 1, 1))).state is State.NEW


def test_the_same_bug_shows_under_its_faults_and_others():
    assert OVERLAP.covers(replace(OVERLAP, faults=("kill", "partition")))
    assert not OVERLAP.covers(replace(OVERLAP, faults=("kill",)))
    assert not OVERLAP.covers(replace(OVERLAP, claim="fencing"))
    assert OVERLAP.id == replace(OVERLAP).id != replace(OVERLAP, faults=()).id


def test_a_finding_survives_its_file():
    one = finding((20, 12), (1, 0))
    assert TrackedBug.parse(one.to_dict()) == one


def test_what_is_accepted_is_so_for_a_time(tmp_path):
    file = tmp_path / "accepted.yaml"
    file.write_text(f"accepted:\n- {{signature: {OVERLAP.id}, reason: known, until: 2027-03-01}}\n")
    decided = accepted.load(file)
    assert accepted.of([finding((1, 1))], decided, date(2027, 3, 1)) == {OVERLAP.id}
    assert accepted.of([finding((1, 1))], decided, date(2027, 3, 2)) == set()
    until = accepted.Accepted(OVERLAP.id, "known", "0.9.1")
    assert until.holds(date(2030, 1, 1), "lockd 0.9.0")
    assert not until.holds(date(2030, 1, 1), "lockd 0.10.0")


def test_accepting_needs_a_reason(tmp_path):
    (tmp_path / "accepted.yaml").write_text("accepted:\n- {signature: f1}\n")
    with pytest.raises(ScenarioError, match="reason"):
        accepted.load(tmp_path / "accepted.yaml")
