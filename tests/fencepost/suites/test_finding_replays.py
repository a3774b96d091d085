"""Which code a finding's replay tests."""

from dataclasses import replace
from unittest import mock

import pytest
from rich.console import Console

from fencepost.basics.exits import UserError
from fencepost.campaigns import run_or_test
from fencepost.campaigns.replays import wanted
from fencepost.findings import storage
from fencepost.findings.sightings import Replayed
from fencepost.gates.suites.finding_replays import FindingReplays
from fencepost.scenario import read
from fencepost.scenario.suite_file import SuiteEntry
from tests.fencepost.suites.calm import CALM
from tests.fencepost.suites.made_up_runs import Story, night


@pytest.mark.parametrize(
    ("versions", "shard", "left_s", "replayed_on"),
    [
        (["1", "2"], (1, 1), None, ["2"]),
        (["3"], (1, 1), None, ["3"]),
        (["1", "2"], (1, 2), None, []),
        (["1", "2"], (2, 2), None, ["2"]),
        (["2"], (1, 1), 0, []),
    ],
)
def test_a_finding_is_replayed_on_its_own_entry_of_a_matrix(versions, shard, left_s, replayed_on, tmp_path):
    (finding,) = night(tmp_path, Story().overlap(1).run(tmp_path))[1].new
    file = tmp_path / "findings" / finding.id / "repro.yaml"
    file.write_text(f"{CALM}name: load\nversion: {{server: '2'}}\n")
    planned = [SuiteEntry(file, server_version=version) for version in versions]
    with (
        mock.patch.object(SuiteEntry, "load", lambda entry: replace(read(file), server_version=entry.server_version)),
        mock.patch.object(run_or_test, "replay", side_effect=UserError("not here")) as replay,
    ):
        list(FindingReplays(tmp_path / "findings", tmp_path, Console(quiet=True)).run(planned, shard, left_s))
    assert [call.args[0].server_version for call in replay.call_args_list] == replayed_on


@pytest.mark.parametrize(
    ("fuzz", "left_s", "reproduced", "is_measured"),
    [(True, 600, True, True), (False, 600, True, False), (True, None, True, False), (True, 600, False, False)],
)
def test_a_replay_s_rate_is_measured_before_a_search_takes_the_time(fuzz, left_s, reproduced, is_measured, tmp_path):
    (finding,) = night(tmp_path, Story().overlap(1).run(tmp_path))[1].new
    file = tmp_path / "findings" / finding.id / "repro.yaml"
    file.write_text(f"{CALM}name: load\n")
    replays = FindingReplays(tmp_path / "findings", tmp_path, Console(quiet=True))
    with (
        mock.patch.object(FindingReplays, "_replay", return_value=Replayed(reproduced=reproduced)),
        mock.patch.object(FindingReplays, "_measure", return_value=Replayed()) as measure,
    ):
        replays.run([SuiteEntry(file, fuzz=fuzz)], (1, 1), left_s)
    assert (measure.called, replays.by_finding[finding.id].reproduced) == (is_measured, reproduced)


@pytest.mark.parametrize(("is_open", "foreign"), [(True, {"c"}), (False, set())])
def test_a_replay_knows_the_moves_that_only_other_open_bugs_have(is_open, foreign, tmp_path):
    (finding,) = night(tmp_path, Story().overlap(1).run(tmp_path))[1].new
    file = tmp_path / "findings" / finding.id / "repro.yaml"
    file.write_text(f"{CALM}name: load\n")
    other = mock.Mock(moves=("b", "c"), is_closed=not is_open, signature=finding.signature)
    known = [replace(finding, moves=("a", "b"))]
    with (
        mock.patch.object(storage, "load", side_effect=[known, [*known, other]]),
        mock.patch.object(run_or_test, "replay", side_effect=UserError("not here")) as replay,
    ):
        FindingReplays(tmp_path / "findings", tmp_path, Console(quiet=True)).run([SuiteEntry(file)], (1, 1), None)
    assert wanted(replay.call_args.args[0]).foreign_moves == foreign
