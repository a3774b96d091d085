"""Suites, audits and pytest repeat the worst news of a `fencepost test`, and its number of cases."""

from dataclasses import replace

import msgspec
import pytest

from checker import Verdict
from fencepost import api
from fencepost.basics.run_folder import RunFolder
from fencepost.gates.audit.assessment import Assessment, AuditedRun
from fencepost.gates.audit.fault_table import FaultTable
from fencepost.gates.audit.scope import Scope
from fencepost.gates.suites.summary import Summary
from fencepost.results.lock_test import BASICS, CaseResult, Failure, KnownLimit, LockTestResult, State
from fencepost.results.of_test import merged
from fencepost.results.search_figures import SearchFigures
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun

CLAIM = "mutual-exclusion"
PASSED = CaseResult("acquire", "no fault", "", State.HELD, guarantees={CLAIM: State.HELD})
DOUBTED = CaseResult("overrun", "no fault", "", State.UNKNOWN, guarantees={CLAIM: State.UNKNOWN}, doubts={CLAIM: "?"})
STARVED = msgspec.structs.replace(PASSED, name="overrun", starved=True)
LIMIT = KnownLimit("failover", "the lock declares survives: []", "declare it", False, (CLAIM,), ("acquire",))


def stored(folder, status, *cases, failures=(), **more):
    folder.mkdir(parents=True)
    cases, table = [PASSED, *cases, CaseResult("try.1", BASICS, "", State.HELD)], {"no fault": PASSED.guarantees}
    test = LockTestResult("mine", "redis", "", 0, 1, str(folder), table, [*failures], [], [], {}, cases, **more)
    results = merged(test, []).to_dict() | {"run": {"folder": str(folder)}}
    (folder / "scenario.yaml").write_text("library: planted:Correct\ntest: {}\n")
    for name, content in (("test.json", test), ("results.json", results)):
        (folder / name).write_bytes(msgspec.json.encode(content))
    return test, SuiteRun(folder, "mine", status, results=results)


@pytest.mark.parametrize(
    ("status", "cases", "more", "value"),
    [
        (Status.PASSED, [], {}, "PASSED"),
        (Status.UNKNOWN, [DOUBTED], {}, "FAILED"),
        (Status.PASSED, [STARVED], {}, "WARNED"),
        (Status.PASSED, [], {"not_tested": {"power failure": "no FUSE"}, "unsupported": ("power failure",)}, "WARNED"),
        (Status.PASSED, [], {"limits": [LIMIT], "left_out": {"failover": ["cluster.kill"]}}, "PASSED"),
    ],
)
def test_every_last_line_has_the_news_the_caveats_and_the_count(tmp_path, status, cases, more, value):
    test, entry = stored(tmp_path / "mine/1", status, *cases, **more)
    audit = Assessment([replace(AuditedRun.of(entry, "", planted=False), tied=True)])
    run = api.Result(Verdict.VALID, merged(test, []), True, None, 0, 0, entry.folder)
    assert (audit.value, bool([*test.caveats])) == (value, bool(cases or more))
    assert any(label == "Warning" for label, _ in audit.summary("mine").remarks()) == (value == "WARNED")
    for line in (Summary("suite", (entry,)).headline, run.summary):
        assert [part for part in (test.news, *test.caveats, f"{len(test.cases)} cases") if part not in line] == []


def test_a_doubt_leads_a_suite_beside_a_clean_test_and_a_lesser_failure(tmp_path):
    late = Failure("timely", None, "", "", ("acquire",))
    _, clean = stored(tmp_path / "clean/1", Status.PASSED)
    test, entry = stored(tmp_path / "mine/1", Status.VIOLATION, DOUBTED, failures=[late])
    headline = Summary("suite", (clean, entry)).headline
    assert (headline.startswith(test.suspicion), "3 cases" in headline) == (True, True)


def searched(folder, injected, missed):
    figures = SearchFigures(0, 9, 1, 500, 3, 0, 0, 0, dict.fromkeys(injected, 3), {})
    return stored(folder, Status.PASSED, search=figures, not_tested=dict.fromkeys(missed, "too short"))[1]


def test_a_fault_that_one_search_missed_is_attributed_to_it(tmp_path):
    first = searched(tmp_path / "fuzz/1", ["kill"], ["partition"])
    second = searched(tmp_path / "fuzz/2", ["partition", "kill"], [])
    assert "partition (in one search" in Summary("suite", (first, second)).headline


def test_an_audit_counts_the_faults_of_the_periods_that_a_search_deleted(tmp_path):
    entry = searched(tmp_path / "fuzz/1", ["kill"], ["pause"])
    scope = Scope.of(entry)
    assert (scope.untried, "500 calls" in scope.extent) == (["pause"], True)
    assert FaultTable([RunFolder(entry.folder)]).rows["node kills"].kinds == {"kill"}
