"""A bug that a suite has found survives a kill, `--resume`, `gc` and a full disk."""

import asyncio
import contextlib
import errno
import json
import os
import shutil
from datetime import UTC, datetime
from pathlib import Path
from unittest import mock

import pytest

from cluster.places.ownership_markers import Harness
from fencepost.basics import atomic_files
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns import run_or_test
from fencepost.campaigns.locktest.bug_stories import BugStories
from fencepost.campaigns.locktest.pages import summary as test_summary
from fencepost.campaigns.locktest.periods.searcher import Searcher
from fencepost.campaigns.replays.reduction import failed_drafts
from fencepost.findings import storage
from fencepost.findings.sightings import Sighting
from fencepost.gates.suites.early_filing import EarlyFiling
from fencepost.gates.suites.findings_update import conclude
from fencepost.gates.suites.journal import Journal
from fencepost.runs.analysis import source_line_rerun
from fencepost.runs.store import disk_space, layout
from tests.compatibility.commands import unpack
from tests.fencepost.findings.filed_failures import failure, replayed  # noqa: F401
from tests.fencepost.locktest.periods import model_defects as models
from tests.fencepost.locktest.periods.scripted_search import adapter
from tests.fencepost.locktest.stories import without_docker  # noqa: F401
from tests.fencepost.suites.calm import CALM
from tests.fencepost.suites.made_up_runs import Story, joined, night
from tests.fencepost.suites.team import Killed
from tests.fencepost.typed import TINY, fencepost

FULL = OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


def concluded(store, journal, *entries):
    entries = joined(store, entries)
    summary, found = conclude("night", entries, store / "findings", {}, journal, only_new=True, announce=True)
    return summary.exit, [finding.unannounced for finding in found.new]


@pytest.mark.parametrize("journal", ["night/1", "night/2"])
@pytest.mark.parametrize("recurs", [False, True])
def test_the_bug_of_a_killed_suite_is_new_once_in_its_next_run(journal, recurs, tmp_path):
    broken, clean = Story().overlap(1).run(tmp_path), Story().run(tmp_path, name="other")
    EarlyFiling(tmp_path / "findings", "night/1").file([broken])
    assert concluded(tmp_path, "another-suite/1", clean) == (0, [])
    assert concluded(tmp_path, journal, broken if recurs else clean) == (1, [True])
    assert concluded(tmp_path, "night/3", broken) == (0, [])


def test_a_suite_that_is_killed_while_it_looks_for_the_source_line_keeps_the_bug(tmp_path):
    story = "place: sim\nnodes: 1\nworkload: {steps: [{client: 0, do: acquire, expect: %s}]}"
    (tmp_path / "story.yaml").write_text(story % "refused")
    with mock.patch.object(source_line_rerun, "is_useful", side_effect=Killed), pytest.raises(Killed):
        fencepost("suite", "story.yaml", cwd=tmp_path)
    (tmp_path / "story.yaml").write_text(story % "granted")
    assert fencepost("suite", "story.yaml", "--fail-on", "new", cwd=tmp_path).returncode == 1


def test_a_killed_suite_does_not_delay_the_fix_of_a_known_bug(failure, tmp_path):  # noqa: F811
    (finding,) = night(tmp_path, failure("paused"))[1].new
    EarlyFiling(tmp_path / "findings", "night/2").file([failure("paused", build="2")])
    assert night(tmp_path, replays={finding.id: replayed(tmp_path, "3", passed=True)})[1].fixed


def test_what_the_whole_test_calls_one_bug_is_one_finding(failure, tmp_path):  # noqa: F811
    EarlyFiling(tmp_path / "findings", "night/1").file([failure("paused"), failure("delayed")])
    assert concluded(tmp_path, "night/1", failure("paused"), failure("delayed", bug="paused")) == (1, [True])
    assert len(storage.load(tmp_path / "findings")) == 1


def test_a_suite_run_never_gets_the_name_of_one_that_gc_has_deleted(tmp_path):
    now = datetime.now(UTC)
    deleted, kept = (layout.create(tmp_path, "night", now).path for _ in range(2))
    deleted.rmdir()
    assert layout.create(tmp_path, "night", now).path > kept


def test_a_full_disk_starts_no_further_run(tmp_path, monkeypatch):
    run = mock.Mock(side_effect=UserError(atomic_files.unwritable(tmp_path, FULL)))
    monkeypatch.setattr(run_or_test, "run", run)
    (tmp_path / "load.yaml").write_text(CALM)
    done = fencepost("suite", "load.yaml", "load.yaml", cwd=tmp_path)
    assert (done.returncode, run.call_count, "full disk" in done.stdout.splitlines()[-1]) == (255, 1, True)


@pytest.fixture
def search(tmp_path, monkeypatch):
    """Runs a suite that searches a model; returns its exit code and the states of its findings."""
    file = Path(adapter()).with_name("search.yaml")
    monkeypatch.setattr(test_summary, "LIVE_INTERVAL_S", 0.001)
    monkeypatch.setattr(BugStories, "wanted", lambda *_: [])
    monkeypatch.setattr(run_or_test, "replay", mock.Mock(side_effect=UserError("a model has no containers")))

    def run(model, store, *options, periods=2):
        test = {"search": {"periods": periods, "keep_going": True}}
        file.write_text(json.dumps({"library": "lock.py", "seed": 1, "test": test}))
        monkeypatch.setattr(Sighting, "build", model.__name__)
        summary = tmp_path / "summary.json"
        done, _ = models.run(model, "suite", file, "--fail-on", "new", "--store", store, "--summary", summary, *options)
        return done.returncode, sorted(finding["state"] for finding in json.loads(summary.read_text())["findings"])

    return run


@contextlib.contextmanager
def at_the_first_bug(action):
    """Call `action` instead of printing FAIL. The search goes on until then, when its disk is full."""
    run, shown = Searcher.run, mock.Mock(side_effect=action)

    async def endless(searcher):
        await run(searcher)
        await asyncio.Event().wait()

    def shortage(folder):
        return atomic_files.unwritable(folder, FULL) if shown.called else None

    with (
        mock.patch.object(Searcher, "run", endless),
        mock.patch.object(test_summary, "show_confirmed", shown),
        mock.patch.object(disk_space, "shortage", shortage),
    ):
        yield


@pytest.mark.slow
def test_a_search_that_is_killed_as_it_prints_its_bug(search, tmp_path, monkeypatch):
    killed = tmp_path / "killed"

    def snapshot(*_):
        shutil.copytree(tmp_path / "store", killed, symlinks=True)
        shutil.copy(tmp_path / "summary.json", killed)

    with at_the_first_bug(snapshot):
        search(models.ElectionRepeatsTokens, tmp_path / "store")
    assert json.loads((killed / "summary.json").read_text())["complete"] is False
    (checkpoint,) = killed.glob("*/*/test.json")
    assert not checkpoint.with_name("results.json").exists()
    monkeypatch.setattr(Harness, "alive", lambda _: False)
    gc = "gc", "--store", killed, "--keep", "1", "--age", "1ms", "--delete"
    assert fencepost(*gc, "--findings", tmp_path).returncode == 0
    assert checkpoint.exists(), "it is the only evidence"
    fencepost(*gc)
    assert not checkpoint.exists()
    assert search(models.Model, killed, "--resume") == (1, ["new"])


@pytest.mark.slow
def test_a_disk_that_fills_up_after_the_first_bug(search, tmp_path, monkeypatch):
    store, write = tmp_path / "store", atomic_files._write

    def failing(path, text):
        if path.is_relative_to(store):
            raise FULL
        write(path, text)

    with at_the_first_bug(lambda *_: monkeypatch.setattr(atomic_files, "_write", failing)):
        assert search(models.ElectionRepeatsTokens, store) == (1, ["new"])
    assert f"{store} is full" in json.loads((tmp_path / "summary.json").read_text())["gaps"][0]
    assert len(storage.load(store / "findings")) == 1


class RepeatsTokensAndForgetsLocks(models.ElectionRepeatsTokens, models.KeepsLocksInMemory):
    pass


@pytest.mark.slow
@pytest.mark.parametrize(
    ("model", "first"), [(models.KeepsLocksInMemory, "not seen"), (RepeatsTokensAndForgetsLocks, "ongoing")]
)
def test_an_open_bug_hides_no_other_in_a_search(model, first, search, tmp_path):
    assert search(models.ElectionRepeatsTokens, tmp_path / "store", periods=models.UNTIL_CRASH) == (1, ["new"])
    assert search(model, tmp_path / "store", periods=models.UNTIL_CRASH) == (1, ["new", first])


@pytest.mark.parametrize("parent", ["", "load/2020-01-01T00-00-00Z"])
def test_the_trials_of_a_killed_reduction_are_no_runs_and_gc_deletes_them(tmp_path, monkeypatch, parent):
    trials = tmp_path / "store" / parent / ".trials-x"
    (tmp_path / "story.yaml").write_text(TINY)
    fencepost("run", "story.yaml", "--store", trials, cwd=tmp_path)
    (trials / "latest/results.json").unlink()
    assert json.loads(fencepost("runs", "--json", cwd=tmp_path).stdout)["runs"] == []
    for is_alive in (True, False):
        monkeypatch.setattr(Harness, "alive", lambda _, is_alive=is_alive: is_alive)
        fencepost("gc", "--age", "1ms", "--delete", cwd=tmp_path)
        assert trials.exists() is is_alive


@pytest.mark.slow
def test_the_record_of_a_reduction_reaches_the_next_night(search, tmp_path, monkeypatch):
    found = []

    def find(stories, *_):
        (finding,) = set(stories.findings.values())
        found.append((finding / failed_drafts.FILE).exists())
        (finding / failed_drafts.FILE).write_text("[]")

    monkeypatch.setattr(BugStories, "find", find)
    for _ in range(2):
        search(models.ElectionRepeatsTokens, tmp_path / "store")
    assert found == [False, True]


def test_a_journal_that_names_copies_of_failures_is_resumed_with_their_test(tmp_path):
    (file,) = unpack("0cff1da4", tmp_path).glob("tested/**/journal.jsonl")
    header, *runs, _ = file.read_text().splitlines()
    file.write_text("\n".join([header, *runs, *runs]))
    (done,) = Journal.resume(file.parents[3], file.parents[1].name).done
    assert RunFolder(done.entry.folder).test.is_file()
    assert concluded(file.parents[3], "night/2", done.entry) == (0, [])
