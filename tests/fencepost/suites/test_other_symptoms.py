"""An outage that only a finding's replay shows is filed if it recurs, and is never a silent pass."""

from dataclasses import replace
from unittest import mock

import pytest
from rich.console import Console

from fencepost.basics.exits import Exit
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns import run_or_test
from fencepost.campaigns.replays import Replay, Shown, Trial
from fencepost.gates.suites.finding_replays import FindingReplays
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.stored_results import results_of
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario.suite_file import SuiteEntry
from tests.fencepost.suites.calm import CALM
from tests.fencepost.suites.made_up_runs import ASKED, Story, night


def trial(scenario, store, is_down):
    story = Story()
    for second in range(2, 60) if is_down else ():
        story.call(second * 1000, 5, 1, "acquire", ASKED, "fail", key="free")
    entry = story.run(store, claims=("mutual-exclusion", "available"))
    outcome = Outcome(scenario, RunFolder(entry.folder), results_of(entry.results))
    outcome.folder.repro.write_text(f"{CALM}name: load\n")
    others = tuple(BugEntry(claim, "") for claim in outcome.results.violated)
    return Trial(outcome, Shown.OTHER_BUG if others else Shown.NOTHING, others=others)


@pytest.fixture
def replaying(tmp_path):
    """Run a night with a known safety bug. Each item of `outages` says which runs of one replay have an outage."""
    (finding,) = night(tmp_path, Story().overlap(1).run(tmp_path))[1].new
    file = tmp_path / "findings" / finding.id / "repro.yaml"
    file.write_text(f"{CALM}name: load\n")

    def run(outages, place="local", only_safety=False):
        left = list(outages)

        def replay(story, store, **_):
            return Replay(None, trials=tuple(trial(replace(story, place=place), store, down) for down in left.pop(0)))

        replays = FindingReplays(tmp_path / "findings", tmp_path, Console(quiet=True), only_safety)
        with mock.patch.object(run_or_test, "replay", replay):
            assert finding.id in [replayed.id for replayed in replays.run([SuiteEntry(file)], (1, 1), None)]
        assert not left
        entries = Story().run(tmp_path), *replays.entries
        summary, found = night(tmp_path, *entries, only_new=True, only_safety=only_safety, replays=replays.by_finding)
        return summary.exit, [new.signature.claim for new in found.new]

    return run


@pytest.mark.parametrize(
    ("outages", "place"), [([[True, True]], "local"), ([[True], [True]], "local"), ([[True]], "sim")]
)
def test_an_outage_that_recurs_is_new_and_then_known(replaying, outages, place):
    assert replaying(outages, place) == (Exit.VIOLATED, ["available"])
    assert replaying([[True]], place) == (Exit.VALID, [])


@pytest.mark.parametrize(("only_safety", "code"), [(False, Exit.UNKNOWN), (True, Exit.VALID)])
def test_one_outage_is_no_finding_and_passes_only_if_outages_do(replaying, only_safety, code):
    assert replaying([[True], [False]], only_safety=only_safety) == (code, [])


@pytest.mark.parametrize(("kill_s", "is_named"), [(2, True), (80, False)])
def test_a_filed_outage_names_the_fault_that_it_followed(tmp_path, kill_s, is_named):
    story = Story().fault("pause", 0.5, 1).fault("kill", kill_s, kill_s + 1)
    for second in range(10, 70):
        story.call(second * 1000, 5, 1, "acquire", ASKED, "fail", key="free")
    (finding,) = night(tmp_path, story.run(tmp_path, claims=("available",)))[1].new
    assert ("kill" in finding.shown.when, "pause" in finding.shown.when) == (is_named, not is_named)
