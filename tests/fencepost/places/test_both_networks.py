"""The two networks of the place local are one to those who judge a lock: every shipped scenario ends alike on both."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

import workloads
from cluster.places.networks import rights
from cluster.places.networks.choice import NAMES
from tests.needed import needs

SCENARIOS = Path(workloads.__file__).parent / "scenarios"


@pytest.mark.slow
@pytest.mark.timeout(2 * 3600)
@needs(rights.unsupported())
def test_every_shipped_scenario_ends_alike_on_both_networks(tmp_path: Path) -> None:
    ended = {}
    for network in NAMES:
        program = [sys.executable, "-m", "fencepost", "suite", str(SCENARIOS), "--network", network, "--jobs", "2"]
        store = ["--store", str(tmp_path / network), "--json"]
        done = subprocess.run([*program, *store], capture_output=True, text=True, check=False)
        runs = json.loads(done.stdout)["runs"]
        ended[network] = {run["scenario"]: (run["status"], run["results"]["verdict"], run["message"]) for run in runs}
    first, second = ended.values()
    assert {name: (first[name], second[name]) for name in first if first[name][:2] != second[name][:2]} == {}
    assert {name: end for name, end in first.items() if end[0] != "passed"} == {}
