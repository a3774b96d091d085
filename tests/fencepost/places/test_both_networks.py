"""The two networks of the place local are one to those who judge a lock: every shipped scenario ends alike on both."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

import workloads
from cluster.places.networks import privileges
from cluster.places.networks.selection import NAMES
from fencepost import scenario
from tests.needed import needs

SCENARIOS = Path(workloads.__file__).parent / "scenarios"
#: An ensemble can't form through proxies, so there these are refused before anything starts.
ON_ZOOKEEPER = ("read-write", "semaphore")
#: Leaves out the scenarios that repeat the faults of others for many minutes.
TIME_LIMIT_NS_MAX = 90 * 10**9


def ends(files: list[Path], network: str, jobs: int, store: Path) -> dict[str, tuple[str, str]]:
    """By scenario: its status, and why."""
    program = [sys.executable, "-m", "fencepost", "suite", *files, "--network", network, "--jobs", str(jobs)]
    done = subprocess.run([*program, "--store", store, "--json"], capture_output=True, text=True, check=False)
    runs = json.loads(done.stdout)["runs"]
    return {run["scenario"]: (run["status"], run["message"]) for run in runs}


@pytest.mark.slow
@pytest.mark.timeout(1800)
@needs(privileges.unsupported())
@pytest.mark.parametrize("network", NAMES)
def test_every_shipped_scenario_ends_alike_on_both_networks(network: str, tmp_path: Path) -> None:
    limits_ns = {file: scenario.load(file).time_limit_ns for file in SCENARIOS.glob("*.yaml")}
    files = sorted((file for file in limits_ns if limits_ns[file] <= TIME_LIMIT_NS_MAX), key=limits_ns.__getitem__)
    ended = ends(files[::-1], network, 2, tmp_path)
    # Too little happened in these, which is no verdict: they run again, one at a time.
    if short := [SCENARIOS / f"{name}.yaml" for name, end in ended.items() if end[0] == "coverage"]:
        ended |= ends(short, network, 1, tmp_path)
    for name in ON_ZOOKEEPER if network == "proxies" else ():
        assert "need addresses of their own" in ended.pop(name)[1]
    # To pass is to violate exactly what the scenario expects. Whether a clock that jumps meets a holder, and so makes a
    # claim unknown, is chance on either network.
    assert {name: end for name, end in ended.items() if end[0] != "passed"} == {}
