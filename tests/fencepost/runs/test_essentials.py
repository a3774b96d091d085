"""A run's output ends with what its user must know. The rest needs `-v`."""

from dataclasses import replace

import pytest

from checker import run_warnings
from checker.claims import coverage, unexpected_exceptions
from checker.history import Event, History
from checker.timeline import Timeline
from checker.verdict import ClaimResult, Finding, Results, Verdict
from fencepost.basics import vocabulary
from fencepost.basics.run_folder import RunFolder
from fencepost.gates.suites.summary import Summary
from fencepost.results.entries import bug_entry
from fencepost.results.gap import Kind
from fencepost.runs.analysis import summary
from fencepost.runs.analysis.result_entry import SuiteRun
from tests.fencepost import printed
from tests.fencepost.outcomes import outcome

EXCEPTIONS = ("acquire raised ConnectionError (900 times)", "release raised TimeoutError (70 times)")
PASSED = ClaimResult(Verdict.VALID, judged=50)


def ended(claims, *warnings, **fields):
    checked = Results({"fencing": PASSED, **claims}, {"ok": 9000}, {"kills": 0}, 0.1, (*warnings, *EXCEPTIONS))
    return replace(outcome(checked), extent=summary.extent([], checked), **fields)


def notes(end):
    return tuple(gap.reason for gap in end.result.gaps if gap.kind is Kind.NOTE)


def test_a_pass_under_load_leaves_what_its_faults_explain_to_verbose():
    disturbed = replace(PASSED, exempted={"fault during the call": 4321})
    end = ended({"errors": PASSED, "available": disturbed, "answers": disturbed})
    *checks, verdict = printed.of_run(end).splitlines()
    assert all(vocabulary.check(name) in " ".join(map(str.strip, checks)) for name in end.results.claims)
    assert "4,321" not in printed.of_run(end)
    assert ("VALID" in verdict, "9,000" in verdict) == (True, True)
    assert all(detail in printed.of_run(end, verbose=True) for detail in ("4,321", *EXCEPTIONS))
    assert end.to_dict()["warnings"] == list(EXCEPTIONS)


@pytest.mark.parametrize(
    "claims",
    [{}, {"errors": ClaimResult(Verdict.NOT_PROMISED)}, {"errors": PASSED, "coverage": ClaimResult(Verdict.INVALID)}],
    ids=["not checked", "not promised", "no verdict"],
)
def test_the_most_frequent_exception_shows_unless_it_is_known_to_be_harmless(claims):
    (warning,) = notes(ended(claims))
    assert warning.startswith(EXCEPTIONS[0])


@pytest.mark.parametrize("covers", [(), ("asserted",)])
def test_a_step_that_failed_by_a_violation_is_not_counted_as_another(covers, tmp_path):
    failed = ClaimResult(Verdict.INVALID)
    told = replace(failed, findings=(Finding("told", Verdict.INVALID, "held"),))
    bug_entry.write(tmp_path, [bug_entry.BugEntry("told", "Unnoticed loss", hint="ask a majority", covers=covers)])
    text = printed.of_run(ended({"told": told, "asserted": failed}, folder=RunFolder(tmp_path)))
    assert ("unsafe" in text, vocabulary.check("asserted") in text) == (True, not covers)


def test_each_kind_of_warning_shows_once():
    exits = [f"n{node} exited after a full disk" for node in (1, 2, 3)]
    first, second = notes(ended({"errors": PASSED}, *exits, "the step own was skipped"))
    assert (first.startswith(exits[0]), second) == (True, "the step own was skipped")


def test_exceptions_are_told_apart_from_advice_about_them():
    events = []
    for client, name in enumerate("ABCDEFG"):
        call = {"process": client, "f": "acquire", "key": "k"}
        events.append(Event(index=2 * client, time=client, type="invoke", value={"lease_ms": 1, "wait_ms": 0}, **call))
        events.append(Event(index=2 * client + 1, time=client, type="info", error=f"raised {name}: a\nb", **call))
    listed = run_warnings.exceptions(History.of(events).operations)
    refusals = replace(PASSED, exempted={unexpected_exceptions.UNDECLARED_REFUSAL: 2})
    advice = tuple(unexpected_exceptions.warnings(refusals))
    assert (len(listed), len(advice)) == (run_warnings.EXCEPTIONS_MAX + 1, 1)
    assert notes(ended({"errors": refusals}, *listed, *advice)) == advice


def test_a_suite_shows_as_little_of_a_passing_run(tmp_path):
    limits = {"errors": {"exception after a fault": 4321}, "mutual-exclusion": {"failover": 1}}
    end = ended({name: replace(PASSED, exempted=exempted) for name, exempted in limits.items()})
    text = printed.of_suite(Summary("night", (SuiteRun(tmp_path, "race", end.status, results=end.to_dict()),)))
    assert [word for word in ("4,321", "raised", "failover") if word in text] == ["failover"]


def test_a_pass_names_what_weakens_it():
    limited = replace(PASSED, exempted={"failover": 2})
    text = printed.of_run(ended({"mutual-exclusion": limited, "told": ClaimResult(Verdict.NOT_JUDGED)}))
    passed, *above, last = text.splitlines()
    told = vocabulary.check("told")
    assert ("failover" in last, told in "".join(above), told in passed) == (True, True, False)


@pytest.mark.parametrize("verdict", [Verdict.INVALID, Verdict.UNKNOWN])
def test_only_the_checks_that_did_not_pass_show_their_evidence(verdict):
    text = printed.of_run(ended({"answers": ClaimResult(verdict, (Finding("answers", verdict, "the evidence"),))}))
    assert ("the evidence" in text, vocabulary.check("fencing") in text) == (True, False)


def test_a_missed_minimum_is_named():
    missed = coverage.check({"kills": 0}, {"kills": 3}, Timeline.of([]))
    assert missed.findings[0].message in printed.of_run(ended({"coverage": missed}))


@pytest.mark.parametrize("enough", [None, "fencing"])
def test_a_run_that_was_stopped_at_its_violation_is_not_blamed_for_its_minimums(enough):
    missed = coverage.check({"kills": 0}, {"kills": 3}, Timeline.of([]))
    text = printed.of_run(ended({"fencing": ClaimResult(Verdict.INVALID), "coverage": missed}, enough=enough))
    assert (Kind.TOO_LITTLE.label in text) == (enough is None)


def test_pytest_gets_the_notes_that_a_run_prints():
    end = ended({"errors": PASSED}, "the step own was skipped")
    assert (end.result.brief.caveats, len(end.result.caveats)) == (["the step own was skipped"], 3)


@pytest.mark.parametrize("fields", [{}, {"interrupted": "SIGINT"}, {"enough": "fencing"}])
def test_the_verdict_comes_last_and_fits_one_line(fields):
    violated = dict.fromkeys(
        ("linearizable", "mutual-exclusion", "recovery", "agreement"), ClaimResult(Verdict.INVALID)
    )
    last = printed.of_run(ended(violated, **fields)).splitlines()[-1]
    assert (last.split()[0], len(last) <= 100) == ("INVALID:", True)


def test_an_exception_is_listed_under_the_adapters_method():
    call = {"process": 0, "f": "lost", "key": "k", "time": 0}
    asked = Event(index=0, type="invoke", value={"token": 1}, **call)
    raised = Event(index=1, type="info", error="raised TimeoutError", **call)
    (warning,) = run_warnings.exceptions(History.of([asked, raised]).operations)
    assert warning.split()[0] == "held"
