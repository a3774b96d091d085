"""The shipped suite for a night follows the kill matrix."""

from __future__ import annotations

import json
from pathlib import Path

from fencepost.campaigns.lockd_tools.kill_matrix import Row, weights
from fencepost.scenario import suite_file

ROOT = Path(__file__).parents[3]


def test_a_scenario_weighs_as_many_runs_as_its_hardest_mutant_needs():
    rows = json.loads((ROOT / "bench/kill-matrix.json").read_text(encoding="utf-8"))["rows"]
    suite = suite_file.load(ROOT / "workloads" / "suites" / "nightly.yaml")
    planted = {one.file.stem for one in suite.planted}
    needed = {name: runs for name, runs in weights(map(Row.from_dict, rows)).items() if name not in planted}
    assert {one.file.stem: one.weight for one in suite.entries if one.weight > 1} == needed
