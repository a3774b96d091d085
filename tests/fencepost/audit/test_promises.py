"""An audit's row for each promise, and the cases that it adds for those without a chance."""

import json
from dataclasses import replace
from unittest import mock

import msgspec
import pytest
from rich.console import Console

from checker.chance_counts import ANY, ONE_HOLDER, TOKENS, Count, FaultCounts
from checker.promise_list import Promise
from checker.verdict import ClaimResult, Results, Verdict
from cluster.code_identity import Subject
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.cases import baseline_cases, late_cases, server_cases, standard_cases
from fencepost.campaigns.locktest.clusters.cases import Plan, cluster_of
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.planning.request_plan import RequestPlan
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.gates.audit import additions
from fencepost.gates.audit.assessment import NOT_PROMISED, PASSED, WARNED, Assessment, AuditedRun
from fencepost.gates.audit.fault_table import FaultTable
from fencepost.gates.audit.promise_table import PromiseTable, lock_of
from fencepost.gates.audit.report import Audit
from fencepost.results.lock_test import CaseResult, LockTestResult, State
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.scenario import dump, load, promise_cases
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.fencepost.typed import fencepost

LOAD = "library: redis-py\ntime_limit: 5s\n"
LOAD += "workload: {kind: mutex, clients: 2, keys: 1, rate: 5/s, lease: 2s, hold: 9ms}\n"


def stored(path, promises, violated=None, library="redis-py", **faults):
    """Store a run whose history gave the promises these chances."""
    path.mkdir(parents=True)
    claims = {violated: ClaimResult(Verdict.INVALID)} if violated else {"fencing": ClaimResult(Verdict.VALID)}
    results = Results(claims, {}, {}, 0, chances={ANY: FaultCounts(promises=promises), **faults})
    run = RunFolder(path)
    run.results.write_text(json.dumps({**results.to_dict(), "run": {"folder": str(path)}}))
    run.versions.write_text(json.dumps({"library": {"name": library}, "system": {"name": "redis"}}))
    return run


def stored_test(path, cases, counted, faults=(), **fields):
    """Store a test. Each case is its name, its chances, and the check that it violated."""
    run = stored(path, counted)
    listed = [CaseResult("try.1", "", "", State.HELD)]
    for name, promises, violated in cases:
        stored(path / name, promises, violated)
        states = {violated: State.BROKEN} if violated else {}
        listed.append(
            CaseResult(name, "", "", State.worst([State.HELD, *states.values()]), guarantees=states, folder=name)
        )
    chances = {ANY: FaultCounts(promises=counted), **dict(faults)}
    test = LockTestResult("lock", "", "valid", 0, 1, str(path), {}, [], [], [], {}, listed, chances=chances, **fields)
    run.test.write_bytes(msgspec.json.encode(test))
    run.scenario.write_text("library: etcd3gw\ntest: {}\n")
    return run


def audited(run, status=Status.PASSED, **fields):
    entry = SuiteRun(run.scenario, "load", status, results=json.loads(run.results.read_text()))
    return replace(AuditedRun.of(entry, "", planted=False), **{"tied": True, **fields})


def standings(*runs):
    return {row["promise"]: row["result"] for row in PromiseTable(runs).to_list()}


def test_a_promise_passes_by_a_chance_in_any_run_of_its_own_lock(tmp_path):
    first = stored(tmp_path / "a", {"expiry": 0, "renewal": 0, "release": 1})
    second = stored(tmp_path / "b", {"expiry": 2, "renewal": 0, "release": 0})
    other = stored(tmp_path / "c", {"renewal": 5}, library="pottery")
    assert standings(first, second) == {"expiry": "passed", "renewal": "not tested", "release": "passed"}
    assert PromiseTable([first, second, other]).untested() == [Promise.RENEWAL]


def test_a_failed_history_passes_none_of_the_promises_that_it_exercised(tmp_path):
    good = stored(tmp_path / "a", {"exclusion": 1, "renewal": 1, "tokens": 1})
    # Only a case is known by its name to test a promise.
    bad = stored(tmp_path / "renewals/b", {"exclusion": 0, "renewal": 1, "tokens": 0}, "mutual-exclusion")
    assert standings(good, bad) == {"exclusion": "failed", "renewal": "undecided", "tokens": "passed"}


@pytest.mark.parametrize(("expected", "standing"), [(False, "undecided"), (True, "passed")])
def test_an_undecided_history_passes_no_promise_unless_its_scenario_excuses_that(tmp_path, expected, standing):
    run = stored(tmp_path / "a", {"renewal": 1})
    results = json.loads(run.results.read_text().replace('"valid"', '"unknown"'))
    run.results.write_text(json.dumps({**results, "run": {"expected": expected}}))
    assert standings(run) == {"renewal": standing}


def test_a_failed_case_fails_the_promise_that_it_tests(tmp_path):
    counts = {"renewal": 0, "expiry": 0, "release": 1}
    test = stored_test(tmp_path / "t", [("renewals", counts, "available")], counts)
    assert standings(test) == {"renewal": "failed", "expiry": "not tested", "release": "undecided"}


@pytest.mark.parametrize(
    ("in_case", "in_test", "standing"), [(1, 1, "passed"), (0, 1, "not tested"), (1, 0, "not tested")]
)
def test_neither_a_deleted_history_nor_a_waived_chance_is_evidence(tmp_path, in_case, in_test, standing):
    test = stored_test(tmp_path / "t", [("renewals", {"renewal": in_case}, None)], {"renewal": in_test})
    assert standings(test) == {"renewal": standing}


def kills(count, tokens=0):
    return FaultCounts(1, 1, {ONE_HOLDER: count, TOKENS: Count(tokens)})


def test_each_reason_for_a_missing_chance_is_told_apart(tmp_path):
    counts = [FaultCounts(), kills(Count()), kills(Count(blind=1, timeout_s=40)), kills(Count(blind=1, unpromised=1))]
    runs = [stored(tmp_path / str(number), {"kills": 0}, kill=count) for number, count in enumerate(counts)]
    runs.append(stored(tmp_path / "rule", {"expiry": 0}))
    rows = [row for run in runs for _, row in PromiseTable([run]).rows()]
    assert [row.standing == "known limit" for row in rows] == [False, False, False, True, False]
    assert len({row.evidence for row in rows}) == len(rows)


def test_what_was_not_tested_stands_beside_a_pass_and_opens_the_page(tmp_path):
    assessment = Assessment([audited(stored(tmp_path / "<b>/a", {"renewal": 0, "release": 3}))])
    audit = Audit(Subject("file", "lock.py", None, "ab" * 32), "suite", assessment, [], None, 0, [])
    summary = audit.summary(tmp_path)
    assert summary.word == PASSED
    assert Promise.RENEWAL.topic in summary.headline
    assert Promise.RELEASE.topic not in summary.headline
    first_screen = audit.page(tmp_path).partition("</section>")[0]
    for text in ("ab" * 32, f"{audit.ended:%Y-%m-%d}", PASSED, Promise.RELEASE.sentence, "3 chances", "&lt;b&gt;"):
        assert text in first_screen
    assert [row["chances"] for row in assessment.predicate()["promises"]] == [0, 3]


@pytest.mark.parametrize(
    ("declared", "system", "is_cluster", "listed", "topics"),
    [
        ({}, "tcp", False, "kills", "clock jumps"),
        ({}, "tcp", False, "clock-jumps", ""),  # as promised by another of its runs
        ({}, "files", False, "release", ""),
        ({}, "tcp", False, "", ""),  # an earlier release listed no promises
        ({"clock": "monotonic"}, "tcp", False, "kills", ""),
        ({"clock": "wall", "fsync": "deferred"}, "redis", False, "kills", "clock jumps, power cuts"),
        ({"clock": "monotonic", "survives": ["restart", "minority"]}, "tcp", True, "kills", "failovers"),
        ({"clock": "monotonic", "survives": ["restart", "minority", "failover"]}, "tcp", True, "kills", ""),
    ],
)
def test_a_pass_names_the_faults_that_the_lock_need_not_survive(tmp_path, declared, system, is_cluster, listed, topics):
    run = stored(tmp_path / "a", dict.fromkeys(listed.split(), 1))
    library = {"name": "lock", "promises": {"survives": ["restart"], **declared}}
    run.versions.write_text(json.dumps({"library": library, "system": {"name": system}}))
    table = FaultTable()
    table.has_cluster = is_cluster
    audit = Audit(Subject("file", "a.py", None, "ab" * 32), "", Assessment([audited(run)], table), [], None, 0, [])
    line = f"a lock may be lost in {topics}"
    assert [text for label, text in audit.summary(tmp_path).rows if label == NOT_PROMISED] == [line] * bool(topics)
    assert (line in audit.page(tmp_path).partition("</header>")[0]) is bool(topics)


@pytest.mark.parametrize(("is_added", "value"), [(True, PASSED), (False, WARNED)])
def test_only_a_test_that_the_user_asked_for_raises_the_demands(tmp_path, is_added, value):
    blind = {"partition": kills(Count(blind=1))}
    test = stored_test(tmp_path / "t", [], {}, blind, unsupported=("power failure",), is_added=is_added)
    assert Assessment([audited(test)]).value == value
    suite = stored(tmp_path / "a", {})
    assert (FaultTable([test, suite]).missing() == FaultTable([suite]).missing()) is is_added
    assert "partitions" in FaultTable([test]).missing()


@pytest.fixture
def scenario(tmp_path):
    (tmp_path / "load.yaml").write_text(LOAD)
    return load(tmp_path / "load.yaml")


def added(tmp_path, runs, scenarios, **state):
    """Return the additions, and the tests that they would start."""
    filler = additions.Additions(tmp_path, Console(quiet=True), **state)
    with mock.patch.object(additions.locktest, "run", side_effect=UserError("not started")) as started:
        filler.fill_gaps(runs, scenarios)
    return filler, [call.args[0] for call in started.call_args_list]


GAPS = {"renewal": 0, "release": 1, "minority": 0, "power-cuts": 0}


def test_an_audit_adds_the_cases_of_the_untested_promises(tmp_path, scenario):
    other = replace(scenario, library="pottery", nodes=3)
    filler, (test,) = added(tmp_path, [audited(stored(tmp_path / "a", GAPS))], [other, scenario])
    assert (test.library, test.test.promises) == ("redis-py", (Promise.RENEWAL, Promise.MINORITY, Promise.POWER))
    assert [test.test.selects(case) for case in ("renewals", "basic-checks", "acquire-released")] == [True, True, False]
    assert [entry.status for entry in filler.entries] == [Status.HARNESS]
    (tmp_path / "again.yaml").write_text(dump(test))
    assert load(tmp_path / "again.yaml").test == test.test


@pytest.mark.parametrize(
    ("promises", "run", "change", "has_note"),
    [
        ({"release": 1}, {}, {}, False),
        ({"release": 1}, {}, {"place": "docker"}, False),
        (GAPS, {"tied": False}, {}, False),
        (GAPS, {"planted": True}, {}, False),
        (GAPS, {"status": Status.VIOLATION}, {}, True),
        (GAPS, {}, {"servers": ("127.0.0.1:1",)}, True),
        (GAPS, {}, {"place": "docker"}, True),
        (GAPS, {}, {"library": None}, True),
        ({"power-cuts": 0}, {}, {"place": "ssh"}, True),
    ],
)
def test_when_nothing_is_added(tmp_path, scenario, promises, run, change, has_note):
    scenario = replace(scenario, **change)
    folder = stored(tmp_path / "a", promises, "status" in run and "fencing", scenario.library)
    filler, tests = added(tmp_path, [audited(folder, **run)], [scenario])
    assert (tests, filler.entries, bool(filler.notes)) == ([], [], has_note)


def test_an_interrupt_before_the_additions_is_no_pass(tmp_path, scenario):
    filler, tests = added(tmp_path, [audited(stored(tmp_path / "a", GAPS))], [scenario], interrupted=True)
    assert (tests, [entry.status for entry in filler.entries]) == ([], [Status.NOT_RUN])


def test_no_fault_is_added_on_hosts(tmp_path, scenario):
    runs, on_hosts = [audited(stored(tmp_path / "a", GAPS))], replace(scenario, place="ssh")
    _, (test,) = added(tmp_path, runs, [on_hosts])
    assert test.test.promises == (Promise.RENEWAL,)
    subject = subject_of(replace(test, test=LockTestSpec(promises=tuple(Promise))))
    plan = RequestPlan(subject, None, LockTestState())
    plan._symptoms["acquire"] = []
    plan._add_all([*standard_cases.cases(subject), server_cases.power_cut(subject)])
    assert "renewals" in plan.jobs
    assert not any(job.case.scenario.nemesis for job in plan.jobs.values())
    assert [test.place for test in added(tmp_path, runs, [on_hosts, scenario])[1]] == ["local"]


@pytest.mark.parametrize(
    ("promises", "tokens", "on_leader", "is_gap"),
    [({"tokens": 1}, 1, 1, False), ({"tokens": 1}, 0, 1, True), ({}, 0, None, False), ({}, 0, 0, True)],
)
def test_a_fault_that_missed_the_leader_or_the_tokens_is_a_gap(tmp_path, promises, tokens, on_leader, is_gap):
    run = stored(tmp_path / "a", {"kills": 1, **promises}, kill=kills(Count(1), tokens))
    table = FaultTable()
    table.rows["node kills"].count("kill", 1, on_leader)
    with mock.patch.object(additions, "FaultTable", return_value=table):
        assert additions.gaps([run]) == [Promise.KILLS] * is_gap


def test_the_added_lease_is_one_that_the_suite_shows_to_work(scenario):
    def with_lease(ms, **fields):
        return replace(scenario, workload=replace(scenario.workload, lease_ms=ms, **fields))

    assert additions.lease_ms([scenario, with_lease(10_000)]) == 3000
    assert additions.lease_ms([with_lease(9500)]) == 10_000
    assert additions.lease_ms([with_lease(60_000, steps=("a step",))]) == 3000
    assert additions.lease_ms([replace(scenario, test=LockTestSpec(lease_ms=7000))]) == 7000


@pytest.mark.parametrize(("adapter", "has_cluster"), [("etcd3gw", True), ("kazoo", True), ("tooz-files", False)])
def test_every_promise_of_an_adapter_has_a_case(adapter, has_cluster):
    promised = additions.promised(for_test(adapter, LockTestSpec()))
    assert (Promise.FAILOVERS in promised) == (Promise.KILLS in promised) == has_cluster
    subject = subject_of(for_test(adapter, LockTestSpec(promises=tuple(promised))))
    cases = [*baseline_cases.situations_of(subject), *standard_cases.cases(subject), *late_cases.cases(subject)]
    if has_cluster:
        plan = Plan(subject, cluster_of(subject))
        cases += [*plan.planned(), *plan.on_disks(), *plan.on_clocks()]
    names = ["acquire.SET.drop-reply", *(case.name for case in cases)]
    assert [promise for promise in promised if not any(promise_cases.covers([promise], name) for name in names)] == []


def test_an_adapter_needs_no_suite(tmp_path):
    (tmp_path / "release.whl").write_text("a release")
    arguments = "audit", "redis-py", "--subject", "release.whl", "--out"
    with mock.patch.object(additions.locktest, "run", side_effect=UserError("not started")) as started:
        assert fencepost(*arguments, "a", "--suite-only", cwd=tmp_path).returncode == 254
        assert fencepost(*arguments, "b", cwd=tmp_path).returncode == 255
    (test,) = (call.args[0] for call in started.call_args_list)
    assert Promise.LEASE_LASTS in test.test.promises
    assert test.subject.endswith("release.whl")


@pytest.mark.parametrize(("library", "name"), [("redis-py", "redis-py on redis"), (None, "redis")])
def test_a_lock_without_an_adapter_is_named_after_its_system(tmp_path, library, name):
    assert lock_of(stored(tmp_path / "run", {}, library=library)) == name
