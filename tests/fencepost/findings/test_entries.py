"""Recorded locks give one entry for each bug, and every report shows that entry."""

import html
import shlex
from dataclasses import replace
from pathlib import Path
from unittest import mock

import pytest
import yaml
from msgspec import structs

from fencepost.basics.atomic_files import document
from fencepost.basics.run_folder import RunFolder
from fencepost.findings import storage
from fencepost.gates.suites.reports import Reports
from fencepost.results.entries import bug_entry
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.runs.analysis import stored_bugs
from fencepost.scenario.lock_test import LockTestSpec
from tests.fencepost import printed
from tests.fencepost.findings.recorded_nights import runs_of
from tests.fencepost.locktest import replay
from tests.fencepost.suites.calm import CALM
from tests.fencepost.suites.made_up_runs import night
from tests.fencepost.typed import fencepost


@pytest.fixture(scope="module")
def any_owner(tmp_path_factory):
    """The failures of a release that checks no owner: after a pause, and in a basic check."""
    return runs_of("any-owner", tmp_path_factory.mktemp("store"), only=("try",))


@pytest.fixture(scope="module")
def alone(tmp_path_factory):
    """A test for each of those failures."""
    return [runs_of("any-owner", tmp_path_factory.mktemp("store"), ("try",), part)[0] for part in (0, 1)]


@pytest.mark.parametrize("first", [0, 1])
def test_a_longer_night_finds_nothing_new(first, alone, tmp_path):
    assert night(tmp_path, alone[first], only_new=True)[0].exit == 1
    summary, found = night(tmp_path, alone[1 - first], only_new=True)
    assert (summary.exit, len(found.known), len(found.known[0].signatures)) == (0, 1, 2)


def test_a_run_outside_a_test_shows_the_same_bug(any_owner, tmp_path):
    night(tmp_path, *any_owner)
    case = RunFolder(stored_bugs.read(RunFolder(any_owner[0].folder))[0].folder)
    results = {**document(case.results), "run": {"folder": str(case.path)}}
    summary, found = night(tmp_path, replace(any_owner[0], results=results), only_new=True)
    assert (summary.exit, len(found.known), len(found.known[0].signatures)) == (0, 1, 3)


def test_every_report_has_the_line_the_cause_and_the_fix(any_owner, tmp_path):
    summary, found = night(tmp_path, *any_owner)
    (finding,) = storage.load(tmp_path / "findings")
    entry = finding.entry
    assert " in release " in entry.where[0]
    assert entry.docs == "mistakes#release-of-a-lost-lock"
    files = [tmp_path / name for name in ("j.xml", "s.json", "m.md")]
    for path, write in Reports(*files, None).writers(summary, found):
        write(path)
    files += (tmp_path / "findings" / finding.id / name for name in ("issue.md", "finding.md"))
    explained = fencepost("explain", finding.id, "--store", tmp_path).stdout
    _, _, statement = entry.sentence.partition(": ")
    for text in (explained, *(html.unescape(file.read_text()) for file in files)):
        assert all(part in text for part in (statement, entry.where[0], entry.cause, entry.fix)), text
    assert files[0].read_text().count("<failure") == 1
    assert str(tmp_path / "findings" / finding.id / "issue.md") in explained


@pytest.mark.slow
def test_the_suggested_explain_names_a_store_that_is_not_the_default(result_of):
    result = result_of("any-owner")
    for store, options in (("store", []), ("my runs", ["--store", "my runs"])):
        moved = structs.replace(result, folder=str(Path(store, "lock", "today")))
        (line,) = (line for line in printed.of_test(moved).splitlines() if line.startswith("Next:"))
        assert shlex.split(line.split("`")[1])[1:] == ["explain", result.failures[0].id, *options]


def test_a_finding_s_page_has_its_place_then_its_replay_and_one_story(any_owner, tmp_path):
    (finding,) = night(tmp_path, *any_owner)[1].known
    title, replay_line, *rest = filter(None, storage.page(finding).replace("\\", "").splitlines())
    assert finding.entry.where[0].partition(" sent ")[0] in title
    assert replay_line.split()[:2] == ["fencepost", "repro"]
    assert not [line for line in rest if "fencepost repro" in line or "picture.svg" in line]
    undrawn = replace(finding, entry=replace(finding.entry, diagram=None, steps=()))
    assert "picture.svg" in storage.page(undrawn)


def test_an_entry_has_three_callers_unless_it_is_verbose():
    entry = BugEntry("told", "x", where=("a.py:1 in f", *(f"called from b.py:{line} in g" for line in range(5))))
    assert ["".join(entry.lines(verbose=verbose)).count("called from") for verbose in (False, True)] == [3, 5]


def test_a_failed_basic_check_has_a_run_of_only_its_calls(alone, tmp_path):
    (finding,) = night(tmp_path, alone[1])[1].known
    assert finding.steps
    assert any(row.at_fault for row in finding.entry.diagram.rows)
    (run,) = (run for run in replay.load("any-owner")["runs"] if run["case"].startswith("try."))
    assert len(run["script"]) == 7, "a replay fails unless today's case has the same steps"


def test_without_that_run_it_still_has_its_calls(tmp_path):
    recording = replay.load("any-owner")
    recording["runs"] = [run for run in recording["runs"] if not run["case"].startswith("try.")]
    with mock.patch.object(replay, "load", return_value=recording):
        (check,) = runs_of("any-owner", tmp_path, only=("try",), part=1)
    (finding,) = night(tmp_path, check)[1].known
    stored = RunFolder(tmp_path / "findings" / finding.id)
    assert stored.issue.read_text().count("client 0 releases") == 2
    assert fencepost("explain", finding.id, "--store", tmp_path).stdout.count("client 0 releases") == 2
    assert not LockTestSpec(**yaml.safe_load(stored.repro.read_text())["test"]).selects("combined.acquire.retry")


@pytest.mark.slow
def test_an_unnoticed_loss_is_one_bug_at_the_holder_s_check(result_of):
    failures = result_of("no-deadline").failures
    found = [(one.mistake.name, one.source and one.source.frames[0].function, len(one.parts)) for one in failures]
    assert found == [("client clocks", None, 1), ("no local deadline", "valid", 2)]


@pytest.mark.slow
def test_an_ignored_timeout_is_one_bug_wherever_the_fault_was_injected(result_of):
    (bug,) = (one for one in result_of("soft-state-files").failures if one.claim == "timely")
    assert {part.trigger.call for part in bug.parts} >= {"acquire", "release"}


def test_a_replay_by_id_shows_the_entry_once_and_the_verdict_last(tmp_path):
    (tmp_path / "load.yaml").write_text(f"mutant: every-node-grants\n{CALM}")
    fencepost("suite", "load.yaml", cwd=tmp_path)
    (finding,) = storage.load(tmp_path / "store/findings")
    done = fencepost("repro", finding.id, "--times", "2", cwd=tmp_path)
    own = bug_entry.read(tmp_path / "store/latest")[0]
    assert (done.returncode, " ".join(done.stdout.split()).count(own.sentence)) == (1, 1)
    assert done.stdout.splitlines()[-1].startswith("INVALID: reproduced in 2 of 2")


def test_a_user_s_text_stays_text_in_markdown():
    text = "`<script>\n# [x](y)\x1b[2J"
    page = BugEntry("told", text, where=(text, text), cause=text, replay=text).markdown()
    assert not any(markup in page for markup in ("<script", "\n#", "[x]", "\x1b"))
