"""A run's output ends with what its user must know. The rest needs `-v`."""

import io
from dataclasses import replace

import pytest
from rich.console import Console

from checker import run_warnings
from checker.claims import unexpected_exceptions
from checker.history import Event, History
from checker.verdict import ClaimResult, Finding, Results, Verdict
from fencepost.report import bug_entry
from fencepost.run_folder import RunFolder
from fencepost.runs.results import essentials, tables
from fencepost.runs.results.result_entry import Entry
from fencepost.suites.summary import Summary
from fencepost.suites.tables import runs_table
from tests.fencepost.outcomes import outcome

EXCEPTIONS = ("acquire raised ConnectionError (900 times)", "release raised TimeoutError (70 times)")
PASSED = ClaimResult(Verdict.VALID, judged=50)


def ended(claims, *warnings, **fields):
    checked = Results({"fencing": PASSED, **claims}, {"ok": 9000}, {"kills": 0}, 0.1, (*warnings, *EXCEPTIONS))
    return replace(outcome(checked), extent=essentials.extent([], checked), **fields)


def shown(end, *, verbose=False):
    console = Console(file=io.StringIO())
    console.print(tables.outcome_table(end, verbose=verbose), soft_wrap=True)
    return console.file.getvalue().strip()


def test_a_pass_under_load_leaves_what_its_faults_explain_to_verbose():
    disturbed = replace(PASSED, exempted={"fault during the call": 4321})
    end = ended({"errors": PASSED, "available": disturbed, "answers": disturbed})
    checks, verdict = shown(end).splitlines()
    assert all(name in checks for name in end.results.claims)
    assert ("VALID" in verdict, "9,000" in verdict) == (True, True)
    assert all(detail in shown(end, verbose=True) for detail in ("4,321", *EXCEPTIONS))
    assert end.to_dict()["warnings"] == list(EXCEPTIONS)


@pytest.mark.parametrize(
    "claims",
    [{}, {"errors": ClaimResult(Verdict.NOT_PROMISED)}, {"errors": PASSED, "coverage": ClaimResult(Verdict.INVALID)}],
    ids=["not checked", "not promised", "no verdict"],
)
def test_the_most_frequent_exception_shows_unless_it_is_known_to_be_harmless(claims):
    (warning,) = essentials.of(ended(claims).results).warnings
    assert warning.startswith(EXCEPTIONS[0])


@pytest.mark.parametrize("covers", [(), ("asserted",)])
def test_a_step_that_failed_by_a_violation_is_not_counted_as_another(covers, tmp_path):
    failed = ClaimResult(Verdict.INVALID)
    bug_entry.write(tmp_path, [bug_entry.BugEntry("told", "Unnoticed loss", hint="ask a majority", covers=covers)])
    summary = shown(ended({"told": failed, "asserted": failed}, folder=RunFolder(tmp_path))).splitlines()[0]
    assert ("unsafe" in summary, "1 more" in summary) == (True, not covers)


def test_each_kind_of_warning_shows_once():
    exits = [f"n{node} exited after a full disk" for node in (1, 2, 3)]
    first, second = essentials.of(ended({"errors": PASSED}, *exits, "the step own was skipped").results).warnings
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
    assert essentials.of(ended({"errors": refusals}, *listed, *advice).results).warnings == advice


def test_a_suite_shows_as_little_of_a_passing_run(tmp_path):
    limits = {"errors": {"exception after a fault": 4321}, "mutual-exclusion": {"failover": 1}}
    end = ended({name: replace(PASSED, exempted=exempted) for name, exempted in limits.items()})
    console = Console(file=io.StringIO(), width=200)
    console.print(runs_table(Summary("night"), [Entry(tmp_path, "race", end.status, results=end.to_dict())]))
    assert [word for word in ("4,321", "raised", "failover") if word in console.file.getvalue()] == ["failover"]


def test_a_pass_names_what_weakens_it():
    limited = replace(PASSED, exempted={"failover": 2})
    text = shown(ended({"mutual-exclusion": limited, "told": ClaimResult(Verdict.NOT_JUDGED)}))
    rows = {line[:12].strip(): line for line in text.splitlines()}
    assert ("failover" in rows["summary"], "failover" in rows["known limit"]) == (True, True)
    assert ("told" in rows["skipped"], "told" in rows["passed"]) == (True, False)


@pytest.mark.parametrize("verdict", [Verdict.INVALID, Verdict.UNKNOWN])
def test_only_the_checks_that_did_not_pass_show_their_evidence(verdict):
    text = shown(ended({"answers": ClaimResult(verdict, (Finding("answers", verdict, "the evidence"),))}))
    assert ("the evidence" in text, "fencing" in text) == (True, False)


def test_a_missed_minimum_is_named():
    end = ended({"coverage": ClaimResult(Verdict.INVALID)})
    assert "kills 0 (needs 3)" in shown(replace(end, scenario=replace(end.scenario, coverage={"kills": 3})))


@pytest.mark.parametrize("fields", [{}, {"interrupted": "SIGINT"}, {"enough": "fencing"}])
def test_the_verdict_comes_last_and_fits_one_line(fields):
    violated = dict.fromkeys(
        ("linearizable", "mutual-exclusion", "recovery", "agreement"), ClaimResult(Verdict.INVALID)
    )
    last = shown(ended(violated, **fields)).splitlines()[-1]
    assert (last.split()[:2], len(last) <= 100) == (["verdict", "INVALID:"], True)


def test_an_exception_is_listed_under_the_adapters_method():
    call = {"process": 0, "f": "lost", "key": "k", "time": 0}
    asked = Event(index=0, type="invoke", value={"token": 1}, **call)
    raised = Event(index=1, type="info", error="raised TimeoutError", **call)
    (warning,) = run_warnings.exceptions(History.of([asked, raised]).operations)
    assert warning.split()[0] == "held"
