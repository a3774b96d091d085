"""Which bugs of a test or a suite are reduced, and what becomes of them if that succeeds, finds nothing, or fails."""

import dataclasses
import math
import signal
import threading
from datetime import UTC, datetime
from types import SimpleNamespace
from unittest import mock

import pytest
from msgspec.structs import replace

from fencepost.campaigns.locktest import bug_stories
from fencepost.campaigns.replays.reduction import stored
from fencepost.campaigns.replays.reduction.stored import Reduced, Reduction
from fencepost.findings import storage
from fencepost.gates.suites.early_filing import NewBugs
from fencepost.output.console import progress
from fencepost.runs.interrupts import Interrupts
from fencepost.scenario import read
from fencepost.scenario.reproduces import Reproduces
from tests.fencepost.locktest.failed_campaign import CLAIM, SCENARIO, FailedTest, Result, outcome
from tests.fencepost.suites.made_up_runs import Story


def story_of(store, history, claim):
    run = outcome(store, history, "story")
    scenario = dataclasses.replace(run.scenario, reproduces=Reproduces((claim,)))
    return Reduced(scenario, run, stored.violation(run.results, claim), "2 calls", "3 of 3 runs")


def test_only_a_new_bug_of_a_cluster_needs_a_story(tmp_path):
    test = FailedTest(tmp_path)
    assert [failure.id for failure, _ in test.wanted(known=["a"])] == ["b"]
    first, second = test.result.failures
    for tolerated, wanted in ((None, "a"), ("accepted", "b")):
        test.result = Result([replace(first, tolerated=tolerated, also=(second,))])
        assert [failure.id for failure, _ in test.wanted()] == [wanted]
    assert FailedTest(tmp_path, nodes=1).wanted() == []
    assert FailedTest(tmp_path, search=SimpleNamespace(until="a bug")).wanted() == []


def test_a_story_may_show_any_new_unsafe_symptom_of_its_entry(tmp_path):
    test = FailedTest(tmp_path)
    first, _ = test.result.failures
    symptoms = {"fencing": None, "answers": "accepted", "linearizable": None, "available": None}
    also = (replace(first, claim=claim, id=claim, tolerated=reason) for claim, reason in symptoms.items())
    test.result = Result([replace(first, also=tuple(also))])
    with mock.patch.object(bug_stories, "Reduction") as reduction:
        test.stories.find(test.wanted(known=["linearizable"]), math.inf, test.interrupts, test.said.append)
    assert reduction.call_args.kwargs["also"] == ["fencing"]


def test_a_story_becomes_the_example_of_its_bug_only(tmp_path):
    test, story = FailedTest(tmp_path), story_of(tmp_path, Story().overlap(2), CLAIM)
    told, untold = test.reduced([story, None]).failures
    assert (told.id, told.title, tmp_path / told.folder) == ("a", "story", story.outcome.folder.path)
    assert replace(untold, rows=()) == test.result.failures[1]
    assert "shrink b" in dict(untold.rows)["Story"]


def test_a_story_that_violates_another_check_becomes_only_the_replay(tmp_path):
    test = FailedTest(tmp_path)
    result = test.reduced([story_of(tmp_path, Story().stale_token(2), "fencing"), None])
    test.stories.write_reports()
    assert (result.failures[0].folder, read(test.run.folder.repro).name) == (test.place, "story")


def test_no_reduction_starts_after_a_signal_or_the_deadline(tmp_path):
    test = FailedTest(tmp_path)
    test.reduced([], until=0)
    assert test.reductions.call_count == 0
    test.reduced(lambda reduction, *_: setattr(reduction, "signal", "SIGINT"))
    assert (test.reductions.call_count, test.interrupts.first) == (1, "SIGINT")


def test_an_exception_is_shown_with_its_bug_and_spares_the_next(tmp_path):
    test = FailedTest(tmp_path)
    failed, told = test.reduced([KeyError("n7"), story_of(tmp_path, Story().overlap(2), CLAIM)]).failures
    assert (failed.folder, told.title) == (test.place, "story")
    assert "KeyError: 'n7'" in dict(failed.rows)["Story"]
    assert "KeyError: 'n7'" in "".join(test.said)


@pytest.mark.parametrize("problem", [KeyError("n7"), lambda *_: signal.raise_signal(signal.SIGINT)])
def test_a_suite_shows_an_exception_and_keeps_the_run(tmp_path, problem):
    entry, said = Story().overlap(1).run(tmp_path), []
    entry.file.write_text(SCENARIO)
    stories, shrinker = NewBugs(), bug_stories.Shrinker(math.inf, Interrupts(), said.append)
    planned = SimpleNamespace(load=lambda: read(entry.file))
    filed = storage.update(tmp_path / "findings", [entry], datetime.now(UTC).strftime(storage.TIME_FORMAT))
    stories.note(planned, entry, filed, tmp_path / "findings")
    with mock.patch.object(Reduction, "of", side_effect=problem):
        assert stories.with_stories(entry, shrinker, tmp_path) == entry
    is_error = isinstance(problem, KeyError)
    assert ("KeyError: 'n7'" in "".join(said), bool(shrinker.interrupts.first)) == (is_error, not is_error)


def test_a_log_gets_no_progress_lines_while_a_reduction_prints_its_trials(monkeypatch):
    def lines(status):
        """Return how many lines two ticks print."""
        over = mock.Mock(**{"wait.side_effect": [False, False, True]})
        monkeypatch.setattr(progress, "threading", SimpleNamespace(Event=lambda: over, Thread=threading.Thread))
        with progress.shown(status, console := mock.Mock(is_terminal=False)):
            pass
        return console.print.call_count

    status = progress.Status()
    with status.narrated("trying short stories"):
        assert lines(status) == 0
    assert lines(status) > 0


@pytest.mark.parametrize(("other_id", "shrunk"), [("a", CLAIM), ("b", "answers")])
def test_the_gravest_check_of_one_id_is_shrunk(other_id, shrunk, tmp_path):
    test = FailedTest(tmp_path)
    first, second = test.result.failures
    test.result = Result([replace(first, claim="answers", also=(replace(second, id=other_id),))])
    assert [failure.claim for failure, _ in test.wanted()] == [shrunk]
