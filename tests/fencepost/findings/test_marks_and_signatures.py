"""What a violation's evidence adds to its marks and its signature."""

from types import SimpleNamespace as Facts

import pytest

from checker import Finding, Verdict, check
from checker.claims import acquire_timeouts, log_messages, recovery
from checker.error_reasons import Reason
from checker.verdict import ClaimResult, Results
from fencepost.results.bugs import bug_marks, violations
from fencepost.results.diagnosis import mistakes
from tests.checker import script
from tests.fencepost.suites.made_up_runs import ASKED, Story

OVERLAP = "mutual-exclusion"
CALL = Facts(f="release", outcome="ok", reason=None, error="", end=5)
RAISED = Facts(f="release", outcome="info", reason=Reason.RAISED, error="KeyError")
BY_DESIGN = next(iter(mistakes.OF_DESIGN))


@pytest.mark.parametrize(
    ("claim", "facts", "marks"),
    [
        (OVERLAP, {}, []),
        (OVERLAP, {"mistake": Facts(name="m")}, [("m", "release")]),
        (OVERLAP, {"mistake": Facts(name="m"), "call": None}, [("m", "")]),
        (OVERLAP, {"mistake": Facts(name=BY_DESIGN)}, [(BY_DESIGN, "")]),
        (OVERLAP, {"restarted": True}, [(f"{OVERLAP}: lost at a restart", "")]),
        (OVERLAP, {"restarted": True, "interventions": ["a delay"]}, []),
        (OVERLAP, {"short_lease": 1}, [("a short lease", "")]),
        ("answers", {"restarted": True}, [("answers: ok", "release")]),
        ("answers", {"cited": []}, []),
        ("answers", {"cited": [RAISED]}, [("answers: KeyError", "release")]),
        (acquire_timeouts.CLAIM, {}, [(f"{acquire_timeouts.CLAIM}: late", "release")]),
    ],
)
def test_the_marks_of_a_violation(claim, facts, marks, monkeypatch):
    monkeypatch.setattr(mistakes, "recognize", lambda _: facts.get("mistake"))
    monkeypatch.setattr(bug_marks, "was_lost_at_restart", lambda _: "restarted" in facts)
    usual = {"call": CALL, "cited": [CALL], "interventions": [], "short_lease": None}
    blame = Facts(finding=Facts(claim=claim, data={"kind": "late"}), **usual | facts)
    assert [(mark.what, mark.call) for mark in bug_marks.of_violation(blame)] == marks


@pytest.mark.parametrize(("start", "took_effect", "count"), [(1, True, 1), (9, True, 0), (1, False, 0)])
def test_only_a_fault_that_came_first_is_a_weakness(start, took_effect, count):
    timeline = Facts(faults=[Facts(kind="kill", targets=["n1"], start=start, took_effect=took_effect)])
    blame = Facts(finding=Facts(claim=OVERLAP), cited=[CALL], history=Facts(events=[]), timeline=timeline)
    assert len(list(bug_marks.weakness(blame, "held"))) == count


def violation(claim, message="wrong", **data):
    return Finding(claim, Verdict.INVALID, message, data=data)


def results(*findings):
    own = {found.claim: tuple(other for other in findings if other.claim == found.claim) for found in findings}
    return Results({claim: ClaimResult(Verdict.INVALID, own[claim], judged=1) for claim in own}, {}, {}, 0).to_dict()


EXIT, BROKEN = violation("crashes", node="n1"), violation("agreement", "broken invariant: n1 failed")
DOWN = violation(recovery.CLAIM, "node n1 did not serve", kind=recovery.NOT_READY)


@pytest.mark.parametrize(
    ("first", "second", "follows"),
    [
        (EXIT, DOWN, True),
        (EXIT, EXIT, False),
        (EXIT, violation(recovery.CLAIM, "node n2 did not serve", kind=recovery.NOT_READY), False),
        (EXIT, violation(recovery.CLAIM, DOWN.message), False),
        (BROKEN, EXIT, True),
        (BROKEN, BROKEN, False),
        (BROKEN, violation("crashes", node="n2"), False),
        (violation(OVERLAP), BROKEN, True),
        (violation(OVERLAP), violation("crashes"), False),
        (violation(OVERLAP), violation("fencing"), False),
    ],
)
def test_which_violation_only_follows_from_another(first, second, follows):
    both = results(first, second)
    assert any(bug.repeat for bug in violations.of_run(both, [], "mine", "")) is follows
    assert violations.consequences(both, []) == ({second.claim: first.claim} if follows else {})


@pytest.mark.parametrize(("claim", "consequences"), [("fencing", {"fencing": OVERLAP}), ("available", {})])
def test_a_shared_call_ties_only_violations_of_one_severity(claim, consequences):
    events = script.events("0 acquire a\n0 ok 1\n1 acquire a\n1 ok 2")
    overlap = check(events, [OVERLAP]).claims[OVERLAP].findings[0]
    other = Finding(claim, Verdict.INVALID, "wrong", operations=overlap.operations)
    assert violations.consequences(results(overlap, other), events) == consequences


def test_a_claim_with_a_violation_of_its_own_is_no_consequence():
    assert not violations.consequences(results(BROKEN, EXIT, violation("crashes", node="n2")), [])


@pytest.mark.parametrize(("claim", "count"), [(log_messages.CLAIM, 1), (violations.asserted.CLAIM, 1), (OVERLAP, 2)])
def test_a_message_or_an_expectation_has_one_id_under_any_faults(claim, count):
    histories = Story().events(), Story().fault("kill", 1, 2).events()
    assert (
        len({violations.of_run(results(violation(claim)), events, "mine", "")[0].id for events in histories}) == count
    )


def test_a_signature_has_the_call_that_was_open_when_its_request_was_held(tmp_path):
    story = Story().fault("pause", 0.5, 0.6).fault("hold-request", 1, 6, "client-0", request="GET").overlap(2)
    story.call(900, 500, 3, "acquire", ASKED, "fail", key="other", error="held")

    def call():
        return violations.of_run(story.run(tmp_path).results, story.events(), "mine", "")[0].signature.call

    assert call() == ""
    story.call(1000.5, 500, 0, "release", {"token": 1}, "info", key="first")
    assert call() == "release"


def test_only_an_election_between_a_violation_s_calls_is_part_of_its_signature(tmp_path):
    for elected_s, situation in ((2.2, violations.LEADER_CHANGE), (4, violations.AFTER)):
        story = Story().fault("kill", 0.5, 0.6).overlap(2).failover(elected_s)
        for found, expected in ((story.run(tmp_path).results, situation), (results(EXIT), violations.AFTER)):
            assert violations.of_run(found, story.events(), "mine", "")[0].signature.situation == expected
