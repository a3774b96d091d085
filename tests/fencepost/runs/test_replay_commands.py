"""The commands that repeat a run."""

import shlex
from dataclasses import replace
from types import SimpleNamespace

import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.runs import runner
from fencepost.runs.analysis import analysis
from fencepost.runs.analysis.outcome import Outcome
from tests.fencepost import printed


@pytest.fixture
def scenario(tmp_path):
    workload = "{kind: mutex, clients: 2, keys: 1, rate: 10/s, lease: 2s, hold: 50ms}"
    (tmp_path / "s.yaml").write_text(f"time_limit: 9s\nworkload: {workload}\n")
    return runner.load(tmp_path / "s.yaml")


def test_the_commands_that_repeat_a_run_keep_its_subject(scenario, tmp_path):
    folder = RunFolder(tmp_path)
    folder.repro.touch()
    scenario = replace(scenario, subject="locks:fixed")
    (again,) = (
        line for line in printed.of_run(Outcome(scenario, folder, None)).splitlines() if line.startswith("Replay")
    )
    for command in (again, analysis.replay_command(scenario, folder)):
        words = shlex.split(command)
        assert (words[-4], words[-2:]) == ("repro", ["--subject", "locks:fixed"])


def test_the_command_that_repeats_a_run_keeps_the_variables_of_its_compose_file(scenario, tmp_path):
    folder = RunFolder(tmp_path)
    for variables, expected in (((), scenario.path), ((("CLOCK", "wall"),), folder.scenario)):
        command = analysis.replay_command(replace(scenario, deployment=SimpleNamespace(variables=variables)), folder)
        assert shlex.split(command)[2] == str(expected)
