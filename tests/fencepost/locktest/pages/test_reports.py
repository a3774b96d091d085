"""The exit code under --fail-on and --accepted, and what each form of the result leads with."""

import re

import pytest
from junitparser import JUnitXml, Skipped
from msgspec.structs import replace

from checker.severity import harm_of
from fencepost.campaigns.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.pages import bug_entries, summary
from fencepost.findings import accepted
from fencepost.output import junit, markdown
from fencepost.results.diagnosis.clusters import Diagnosis
from fencepost.results.lock_test import CaseResult, LockTestResult, State
from tests.fencepost import printed
from tests.fencepost.locktest.scripted_lock import LATE_RELEASE, SLOW, TWO_HOLDERS, result_of

RACE = {"release.DEL.hold-request": LATE_RELEASE}
MINOR = {"holder-killed": SLOW}
ONLY = ("release.DEL.hold-request", "holder-killed", "threads", "fork-exit", "try")


def run(folder, histories, tolerance=None, basics=()):
    return result_of(folder, histories, basics, tolerance, only=ONLY)


@pytest.mark.parametrize(
    ("histories", "code", "verdict"),
    [
        (MINOR, 0, "invalid"),
        (MINOR | RACE, 1, "invalid"),
        ({"holder-killed": [SLOW]}, 0, "unknown"),
        (MINOR | {"release.DEL.hold-request": [LATE_RELEASE]}, 1, "invalid"),
    ],
)
def test_fail_on_safety(histories, code, verdict, tmp_path):
    result = run(tmp_path, histories, Tolerance(safety_only=True))
    assert (result.exit_code, result.verdict) == (code, verdict)


@pytest.mark.parametrize(("diagnosed", "same_run", "entries"), [(True, True, 1), (True, False, 2), (False, True, 2)])
def test_a_symptom_seen_once_after_a_clusters_lost_write_is_part_of_its_entry(diagnosed, same_run, entries, tmp_path):
    result = run(tmp_path, RACE)
    bug = replace(result.failures[0], diagnosis=Diagnosis("lost grant", "it was lost") if diagnosed else None)
    folder = bug.folder if same_run else None
    symptom = replace(bug, claim="available", diagnosis=None, also=(), cases=bug.cases[:1], folder=folder)
    listed = bug_entries.listed(replace(result, failures=[bug], unconfirmed=[symptom]))
    assert len(listed) == entries
    assert any(symptom.id in f"{entry.id} {entry.more}" for entry, _ in listed)


def test_a_tolerated_promise_passes_once_the_cases_have_run(tmp_path):
    promise = CheckResult("a lock", "stays", CheckStatus.WRONG, "available", "lease")
    result = run(tmp_path, {}, Tolerance(safety_only=True), [promise])
    assert (result.exit_code, result.left_out) == (0, {})
    assert result.parts[0].id in result.summary


def test_the_printed_line_accepts_its_failure_and_no_other(tmp_path):
    text = printed.of_test(run(tmp_path / "a", MINOR))
    lines = [re.search(r"- \{.*\}", text)[0].replace("ID", re.search(r"repro (\w+)", text)[1])]
    (tmp_path / "accepted.yaml").write_text("\n".join(["accepted:", *lines]))
    tolerance = Tolerance(accepted=accepted.load(tmp_path / "accepted.yaml"))
    known = run(tmp_path / "b", MINOR, tolerance)
    assert (known.exit_code, known.verdict) == (0, "invalid")
    junit.write(tmp_path / "junit.xml", summary.of(known))
    (suite,) = JUnitXml.fromfile(str(tmp_path / "junit.xml"))
    assert (suite.failures, type(next(iter(suite)).result[0])) == (0, Skipped)
    more = run(tmp_path / "c", MINOR | RACE, tolerance)
    assert (more.exit_code, [one.tolerated is None for one in more.failures]) == (1, [True, False])


@pytest.mark.parametrize(("histories", "unsafe"), [(MINOR, False), (MINOR | RACE, True)])
def test_every_form_leads_with_severity(histories, unsafe, tmp_path):
    result = run(tmp_path, histories)
    assert result.summary.startswith("unsafe") is unsafe
    junit.write(tmp_path / "junit.xml", summary.of(result))
    (suite,) = JUnitXml.fromfile(str(tmp_path / "junit.xml"))
    assert next(iter(suite)).result[0].message.startswith("unsafe") is unsafe
    assert ("1 unsafe" if unsafe else "none unsafe") in printed.of_test(result).splitlines()[-1]
    for first in (
        markdown.page(summary.of(result, drawn=True)).splitlines()[2],
        next(suite.properties()).value,
    ):
        assert result.news in first


def test_an_unpromised_overlap_is_prominent_unless_most_locks_have_it(tmp_path):
    result = run(tmp_path, dict.fromkeys(("threads", "fork-exit"), TWO_HOLDERS.replace("=0", '=0 step="s2"', 1)))
    threads, fork = (next(one for one in result.cases if one.name == name) for name in ("threads", "fork-exit"))
    assert (result.exit_code, result.overlaps, fork.state) == (0, [threads], State.NOT_PROMISED)
    limits = [text for label, text in summary.of(result).remarks() if label == "Known limit"]
    last = printed.of_test(result).splitlines()[-1]
    assert (harm_of("mutual-exclusion") in last, len(last) <= 100) == (True, True)
    long = printed.of_test(replace(result, seconds=1e30)).splitlines()[-1]
    assert ("..." in long, harm_of("mutual-exclusion") in long, len(long) <= 100) == (False, True, True)
    assert (
        "known limit:"
        not in printed.of_test(replace(result, limits=[one for one in result.limits if one.usual])).splitlines()[-1]
    )
    assert ["safe_for" in one for one in limits] == [True, True]


def test_a_fault_whose_cases_showed_nothing_is_named_beside_the_verdict():
    states = {"no fault": State.HELD, "failover": State.NOT_EXERCISED, "no such case": State.NOT_EXERCISED}
    table = {row: {"mutual-exclusion": state} for row, state in states.items()}
    cases = [CaseResult(row, row, row, states[row], "", table[row]) for row in ("no fault", "failover")]
    result = LockTestResult("mine", "redis", "valid", 0, 1, ".", table, [], [], [], {}, cases)
    assert result.unexercised == ["failover"]
    assert "failover" in result.summary


def test_the_last_line_fits_and_has_the_caveats_above_it(tmp_path):
    result = run(tmp_path, MINOR, Tolerance(safety_only=True))
    cut = replace(result, exit_code=2, problems=["SIGINT ended\nthe test"], left_out={"failover": ["kill"]})
    *above, last = printed.of_test(cut).splitlines()
    assert (last.startswith("UNKNOWN"), "incomplete" in last, len(last) <= 100) == (True, True, True)
    assert [one for one in (cut.parts[0].id, "failover", "SIGINT", *ONLY) if one not in " ".join(above)] == []


def test_a_note_that_asks_nothing_is_only_in_the_verbose_summary():
    notes = ["use --lease 9s", "the cases were lengthened"]
    result = LockTestResult("mine", "redis", "valid", 0, 1, ".", {}, [], [], notes, {}, [], asides=tuple(notes[1:]))
    brief, verbose = (printed.of_test(result, verbose=verbose) for verbose in (False, True))
    assert [(note in brief, note in verbose) for note in notes] == [(True, True), (False, True)]


def test_untested_faults_are_a_caveat_and_named_above_the_last_line():
    left_out = {fault: [fault] for fault in ("failover", "partition", "power cut")}
    result = LockTestResult("mine", "redis", "valid", 0, 1, ".", {}, [], [], [], {}, [], left_out=left_out)
    *above, _ = printed.of_test(result).splitlines()
    assert all(fault in "".join(above) for fault in left_out)
