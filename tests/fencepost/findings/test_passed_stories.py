"""A known bug does not explain the failure of a story that has passed beside it."""

import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.gates.suites import comparison
from fencepost.runs.store import index
from tests.fencepost.findings.filed_failures import built, outcome
from tests.fencepost.suites.made_up_runs import Story, night


@pytest.fixture(params=["two names", "one name"])
def story(request, tmp_path):
    def run(key, build, *, fails=True, name=None):
        name = name or (key if request.param == "two names" else "story")
        entry = built((Story().overlap(1) if fails else Story()).run(tmp_path, name=name), build)
        steps = f"place: sim\nworkload: {{steps: [{{client: 0, do: acquire, key: {key}}}]}}\n"
        RunFolder(entry.folder).scenario.write_text(steps)
        return entry

    return run


@pytest.mark.parametrize("together", [True, False])
def test_on_changed_code_it_shows_a_new_bug_once(together, story, tmp_path):
    runs = story("a", "1"), story("b", "1", fails=False)
    for suite in [runs] if together else zip(runs):
        night(tmp_path, *suite)
    assert outcome(tmp_path, story("a", "2"), story("b", "2", fails=False)) == (0, 1)
    assert outcome(tmp_path, story("a", "3"), story("b", "3")) == (1, 2)
    assert outcome(tmp_path, story("a", "4"), story("b", "4", name="renamed")) == (0, 2)


def test_each_of_the_two_needs_its_own_acceptance(story, tmp_path):
    (known,) = night(tmp_path, story("a", "1"), story("b", "1", fails=False))[1].new
    runs = story("a", "2"), story("b", "2")
    summary, found = night(tmp_path, *runs, accepting=[known.id])
    assert [entry.known for entry in summary.entries] == [known.id, None]
    assert night(tmp_path, *runs, accepting=[known.id])[0].exit == 1
    assert night(tmp_path, *runs, accepting=[known.id, found.new[0].id])[0].exit == 0


def test_a_story_that_was_lucky_or_had_not_run_shows_the_known_bug(story, tmp_path):
    night(tmp_path, story("a", "1"), story("b", "1", fails=False))
    assert outcome(tmp_path, story("a", "1", fails=False), story("b", "1")) == (0, 1)
    assert outcome(tmp_path, story("a", "2"), story("b", "2"), story("c", "2")) == (0, 1)


def test_a_comparison_of_versions_agrees(story, tmp_path):
    def indexed(*entries):
        return [run for run in index.runs(tmp_path) if run.path in [entry.folder for entry in entries]]

    before = indexed(story("a", "1"), story("b", "1", fails=False))
    rows = comparison.compare(before, indexed(story("a", "2"), story("b", "2")))
    assert (sum(len(row.new) for row in rows), sum(len(row.known) for row in rows)) == (1, 1)
