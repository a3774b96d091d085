"""Which runs of `repro` count as the known bug, and how its user repeats one."""

import io
import shlex
from dataclasses import replace

import pytest
from rich.console import Console

import checker
from fencepost.findings import same_bug
from fencepost.report import bug_entry
from fencepost.report.bug_entry import BugEntry
from fencepost.run_folder import RunFolder
from fencepost.runs import runner
from fencepost.runs.results import analysis, tables
from fencepost.runs.results.outcome import Outcome
from fencepost.runs.results.replay_summary import Replay
from fencepost.runs.results.violation_rate import Repetition
from tests.fencepost.diagnosis.cluster_histories import grant, history


@pytest.fixture
def scenario(tmp_path):
    workload = "{kind: mutex, clients: 2, keys: 1, rate: 10/s, lease: 2s, hold: 50ms}"
    (tmp_path / "s.yaml").write_text(f"time_limit: 9s\nworkload: {workload}\n")
    return runner.load(tmp_path / "s.yaml")


@pytest.mark.parametrize(
    ("known", "seen", "reproduced"),
    [("lost grant", "lost grant", 1), ("lost grant", "lease ended early", 0), ("lost grant", "", 0), ("", "", 0)],
)
def test_the_same_diagnosis_under_another_check_is_the_same_bug(scenario, tmp_path, known, seen, reproduced):
    results = checker.check(history(grant(5, 1), grant(6, 2)), ["mutual-exclusion"])
    assert results.violated
    bug_entry.write(tmp_path, [BugEntry("mutual-exclusion", "of the replay", diagnosis=seen)])
    console = Console(file=io.StringIO())
    replay = Replay(BugEntry("answers", "known", diagnosis=known), console, same_bug.in_a_replay)
    replay.end(Repetition(1, (Outcome(scenario, RunFolder(tmp_path), results),)))
    assert f"reproduced in {reproduced} of 1" in console.file.getvalue()
    assert ("of the replay" in console.file.getvalue()) != reproduced


def test_the_commands_that_repeat_a_run_keep_its_subject(scenario, tmp_path):
    folder = RunFolder(tmp_path)
    folder.repro.touch()
    scenario = replace(scenario, subject="locks:fixed")
    console = Console(file=io.StringIO())
    console.print(tables.outcome_table(Outcome(scenario, folder, None)), soft_wrap=True)
    (again,) = (line for line in console.file.getvalue().splitlines() if line.startswith("again"))
    for command in (again, analysis.replay_command(scenario, folder)):
        words = shlex.split(command)
        assert (words[-4], words[-2:]) == ("repro", ["--subject", "locks:fixed"])
