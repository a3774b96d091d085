"""A search follows its test and skips its cases, and short nights together cover the test."""

import asyncio
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest
from rich.console import Console

from fencepost.campaigns import run_or_test
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.planning.agenda import Agenda
from fencepost.campaigns.locktest.planning.explorer import Explorer
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.gates.suites import case_ledger, entry_tests, runner
from fencepost.gates.suites.case_ledger import CaseLedger
from fencepost.gates.suites.journal import Journal
from fencepost.gates.suites.planning import Plan
from fencepost.gates.suites.summary import Summary
from fencepost.results.lock_test import CaseResult, LockTestResult, State
from fencepost.results.of_test import merged
from fencepost.results.search_figures import SearchFigures
from fencepost.runs.analysis.outcome import Outcome, Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.store import layout
from fencepost.scenario import suite_file
from fencepost.scenario.lock_test import ExploreSpec, LockTestSpec
from fencepost.scenario.reader import for_test
from tests.fencepost import printed
from tests.fencepost.locktest import scripted_lock
from tests.fencepost.typed import fencepost

SUITE = "suite: nightly\nscenarios: [{fuzz: redis-py}, {test: redis-py}]"
ONLY = ("release.DEL.", "acquire.SET.")


def result(ran, left_out=(), library="mine", **more):
    cases = [CaseResult(name, "kill", "", State.HELD, guarantees={"mutual-exclusion": State.HELD}) for name in ran]
    table = {"kill": {"mutual-exclusion": State.HELD}}
    rows = {"kill": list(left_out)} if left_out else {}
    return LockTestResult(library, "redis", "valid", 0, 1, "", table, [], [], [], {}, cases, left_out=rows, **more)


def stored(test, store, scenario=None):
    folder = layout.create(store, "mine")
    outcome = Outcome(scenario or for_test("redis-py", LockTestSpec()), folder, merged(test, []))
    (folder.path / "test.json").write_bytes(msgspec.json.encode(test))
    folder.results.write_bytes(msgspec.json.encode(outcome.to_dict()))
    return outcome


def entries(tmp_path, text=SUITE):
    (tmp_path / "suite.yaml").write_text(text)
    return suite_file.load(tmp_path / "suite.yaml").entries


def test_nothing_is_repeated_beside_the_first_run_of_a_test(tmp_path):
    plan = Plan(entries(tmp_path, "scenarios: [mutex-kills, {test: redis-py}]"), seed=1, budget_s=3600, width=2)
    test, scenario = plan.next(0), plan.next(0)
    plan.took(scenario, 30)
    assert (test.place, plan.next(30)) == (1, None)
    plan.took(test, 200)
    assert {plan.next(200).place, plan.next(200).place} == {0, 1}


@pytest.mark.parametrize("budget_s", [600, None])
def test_a_search_waits_for_its_test_and_gets_its_cases(tmp_path, budget_s):
    plan = Plan(entries(tmp_path), seed=1, budget_s=budget_s, width=2)
    test = plan.next(0)
    assert (test.place, plan.next(22)) == (1, None)
    plan.took(test, 200)
    plan.tested(test.place, result("ab"))
    assert plan.next(200).entry.load().test.done == {"a", "b"}
    assert plan.next(201) is None, "a second search would repeat the cases that the test left to the first"


def test_a_search_does_not_wait_for_another_lock_or_skip_the_cases_of_another_lease(tmp_path):
    text = "scenarios: [{test: redis-py, lease: 10s}, {fuzz: redis-py}, {fuzz: 'planted:Correct'}]"
    plan = Plan(entries(tmp_path, text), seed=1, budget_s=900, width=3)
    test, other = plan.next(0), plan.next(0)
    plan.took(test, 100)
    plan.tested(test.place, result("ab"))
    assert (other.place, plan.next(100).entry.load().test.done) == (2, set())


def test_a_resumed_suite_knows_the_cases_of_its_test(tmp_path, monkeypatch):
    skipped = []

    def run(scenario, store, _, **__):
        if scenario.test.explore is None:
            return stored(result("ab"), store, scenario)
        skipped.append(scenario.test.done)
        raise KeyboardInterrupt

    monkeypatch.setattr(run_or_test, "run", run)
    for journal in (lambda: Journal.begin(tmp_path, "n", 1), lambda: Journal.resume(tmp_path, "n")):
        runner.run(Plan(entries(tmp_path), seed=1), journal(), tmp_path, Console(quiet=True))
    assert skipped == [{"a", "b"}] * 2


def scheduled(folder, spec, monkeypatch, runs=1000):
    """Return the result of the real scheduler, if the time suffices for this many runs."""
    lock, state = subject_of(for_test("planted:Correct", spec)), LockTestState()
    monkeypatch.setattr(Agenda, "spare_s", property(lambda _: 100 * (runs - len(state.log.runs))))
    asyncio.run(scripted_lock.schedule(lock, scripted_lock.Executor(folder, {}, ()), state))
    return state.summarize(lock, folder, "redis", 1, [], Tolerance())


def names(test):
    return {case.name for case in test.cases}


@pytest.mark.slow
def test_short_nights_together_run_every_case(tmp_path, monkeypatch):
    whole = scheduled(tmp_path / "whole", LockTestSpec(only=ONLY), monkeypatch)
    nights = []
    for night in "abc":
        spec = LockTestSpec(only=ONLY, earlier=CaseLedger(tmp_path).earlier("test"))
        nights.append(scheduled(tmp_path / night, spec, monkeypatch, runs=len(whole.cases) - 4))
        CaseLedger(tmp_path).add("test", nights[-1])
    assert all(night.left_out for night in nights)
    assert set().union(*map(names, nights)) == names(whole)
    assert [set(night.untested) <= set(whole.untested) for night in nights] == [True] * 3


def test_a_later_short_night_reaches_the_faults_that_follow_all_listed_cases(tmp_path, monkeypatch):
    awaited = []
    monkeypatch.setattr(Explorer, "advance", lambda _, unfinished, __: awaited.append(set(unfinished)) or [])
    for night, reached in (("first", False), ("second", True)):
        spec = LockTestSpec(only=ONLY, earlier=CaseLedger(tmp_path).earlier("test"))
        test = scheduled(tmp_path / night, spec, monkeypatch, runs=20)
        CaseLedger(tmp_path).add("test", test)
        assert (bool(test.left_out), not awaited[-1]) == (True, reached)


def test_a_search_runs_only_the_traces_again_and_then_draws(tmp_path, monkeypatch):
    spec = LockTestSpec(only=ONLY)
    test = scheduled(tmp_path / "test", spec, monkeypatch)
    traces = names(scheduled(tmp_path / "traces", LockTestSpec(only=("no-such-case",)), monkeypatch))
    spec = replace(spec, explore=ExploreSpec(cases=3), done=frozenset(names(test)))
    search = scheduled(tmp_path / "search", spec, monkeypatch)
    assert names(search) & names(test) == traces < names(test)
    assert search.explored + len(names(search) - traces) == 3


def test_the_findings_directory_is_all_that_a_job_has_to_keep(tmp_path, monkeypatch):
    cases = "abcde"

    def run(scenario, store, _, **__):
        order = sorted(cases, key=scenario.test.recency)
        ran.append("".join(order[:2]))
        return stored(result(order[:2], order[2:]), store, scenario)

    ran = []
    monkeypatch.setattr(run_or_test, "run", run)
    (tmp_path / "suite.yaml").write_text("scenarios: [{test: redis-py, for: 30s}]")
    for night in range(4):
        fencepost("suite", "suite.yaml", "--store", f"store{night}", "--findings", "kept", cwd=tmp_path)
    assert ran == ["ab", "cd", "ea", "bc"]


def test_the_ledger_survives_damage_and_forgets_a_test_that_fits(tmp_path):
    ledger = CaseLedger(tmp_path)
    (tmp_path / case_ledger.FILE).write_text("[1")
    ledger.add("test", result("a", "b"))
    ledger.add("test", msgspec.structs.replace(result(""), problems=["the server did not start"]))
    assert (ledger.earlier("test"), ledger.earlier("other")) == (({"a"},), ())
    ledger.add("test", result("ab"))
    assert ledger.earlier("test") == ()
    CaseLedger(tmp_path / case_ledger.FILE).add("test", result("a", "b"))  # it cannot be written


def test_a_case_counts_once_for_each_lock(tmp_path):
    tests = result("ab", "cd"), result("ac", "bd"), result("a", library="other")
    folders = (stored(test, tmp_path) for test in tests)
    counts = entry_tests.case_counts(SuiteRun(Path(), "mine", Status.PASSED, results=one.to_dict()) for one in folders)
    assert counts == (4, 1)


def test_the_last_line_has_the_verdict_and_the_counts_in_100_columns(tmp_path):
    figures = SearchFigures(0, 9, 1, 500, 3, 0, 0, 0, {"kill": 2310}, {})
    untested = {f"fault number {number}": "no FUSE" for number in range(20)}
    tests = result("ab", "cd", not_tested=untested), result("a", explored=123_456), result("p", search=figures)
    ran = [SuiteRun(Path(), "mine", Status.PASSED, results=stored(test, tmp_path).to_dict()) for test in tests]
    line = printed.of_suite(Summary("nightly", tuple(ran))).splitlines()[-1]
    assert [part for part in ("VALID", "2 of 4", "2,310", "123,456") if part not in line] == []
    red = printed.of_suite(Summary("nightly", (*ran, SuiteRun(Path(), "mine", Status.VIOLATION)), interrupted=True))
    line = red.splitlines()[-1]
    assert (line.startswith("INVALID"), "incomplete" in line, len(line) <= 100, "123,456" in red) == (True,) * 4


@pytest.mark.parametrize(("left_out", "announced"), [("cd", True), ("", False)])
def test_only_a_short_night_says_that_the_next_one_continues(tmp_path, left_out, announced):
    entry = SuiteRun(Path(), "mine", Status.PASSED, results=stored(result("ab", left_out), tmp_path).to_dict())
    assert ("next suite run" in printed.of_suite(Summary("nightly", (entry,)))) is announced


def test_a_night_names_each_untested_fault_once():
    advice = "'reuse' was not tested: add a `lock` method"
    test = result("a", not_tested={"reuse": "add a `lock` method", "power failure": "no FUSE"})
    warnings = merged(msgspec.structs.replace(test, notes=[advice]), []).warnings
    assert [sum(fault in line for line in warnings) for fault in test.not_tested] == [1, 1]
