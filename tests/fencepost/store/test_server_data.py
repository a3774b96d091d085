"""New runs keep their servers' data only as evidence of a failure."""

from __future__ import annotations

from pathlib import Path

import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.running.kept_data import discard_server_data
from fencepost.results.lock_test import Failure, LockTestResult
from fencepost.runs.analysis import node_evidence
from fencepost.scenario import read
from tests.fencepost.typed import fencepost

LOAD = """
place: sim
nodes: 3
time_limit: 2s
workload: {kind: mutex, clients: 4, keys: 1, rate: 20/s, lease: 1s, hold: 100ms}
checks: [mutual-exclusion]
"""


def add_data(run: Path, *_: object) -> None:
    (run / "nodes/n1/data").mkdir(parents=True, exist_ok=True)
    (run / "nodes/n1/data/wal").touch()
    (run / "nodes/n1/node.log").touch()


@pytest.mark.parametrize(
    ("fields", "kept"),
    [
        ("", False),
        ("mutant: every-node-grants", True),
        ("mutant: every-node-grants\nexpect: {invalid: [mutual-exclusion]}", False),
    ],
)
def test_a_run_keeps_data_after_an_unexpected_violation_and_spares_earlier_runs(fields, kept, tmp_path, monkeypatch):
    monkeypatch.setattr(node_evidence, "collect", add_data)  # simulated nodes have no directories
    add_data(earlier := tmp_path / "store/load/2020-01-01T00-00-00Z")
    (tmp_path / "load.yaml").write_text(LOAD + fields)
    fencepost("run", "load.yaml", cwd=tmp_path)
    assert (tmp_path / "store/latest/nodes/n1/data").exists() is kept
    assert (tmp_path / "store/latest/nodes/n1/node.log").exists()
    assert (earlier / "nodes/n1/data/wal").exists()


@pytest.mark.parametrize(
    ("example", "tolerated", "kept"),
    [
        (None, None, []),
        ("cases/restart.2", None, ["cases/restart.2"]),
        ("cases/restart.2", "accepted", []),
        ("cases/cluster.kill.2", None, ["cases/cluster.kill.2"]),
        ("cases/cluster.kill", None, ["clusters/1"]),
    ],
)
def test_a_test_keeps_the_data_of_one_example_of_each_bug(example, tolerated, kept, tmp_path):
    runs = [".", "cases/restart", "cases/restart.2", "cases/cluster.kill.2", "clusters/1"]
    for run in runs:
        add_data(tmp_path / run)
    failures = [Failure("mutual-exclusion", None, "", "", (), example, tolerated=tolerated)] if example else []
    result = LockTestResult("lock", "", "", len(kept), 1.0, str(tmp_path), {}, failures, [], [], {}, [])
    discard_server_data(RunFolder(tmp_path), result)
    assert [run for run in runs if (tmp_path / run / "nodes/n1/data").exists()] == kept


@pytest.mark.parametrize(
    ("fields", "claim", "kept"),
    [
        ("", "mutual-exclusion", False),
        ("nemesis: [{fault: client-pause, target: client-0, at: 1s, for: 1s}]", "mutual-exclusion", False),
        ("nemesis: [{fault: kill, target: n1, at: 1s, for: 1s}]", "mutual-exclusion", True),
        ("nemesis: [{fault: kill, target: n1, at: 1s, for: 1s}]", "errors", False),
        ("", "crashes", True),
        ("version: {server: /opt/my-build/redis-server}", "mutual-exclusion", True),
    ],
)
def test_a_librarys_bug_keeps_data_only_if_the_server_may_be_at_fault(fields, claim, kept, tmp_path):
    add_data(case := tmp_path / "cases/release.2")
    workload = "workload: {kind: worker, clients: 2, keys: 1, rate: 10/s, lease: 1s, hold: 10ms}"
    (case / "repro.yaml").write_text(f"library: redis-py\nsystem: redis\ntime_limit: 5s\n{workload}\n{fields}")
    assert read(case / "repro.yaml").library == "redis-py"
    failures = [Failure(claim, None, "", "", (), "cases/release.2")]
    discard_server_data(RunFolder(tmp_path), LockTestResult("", "", "", 1, 1.0, "", {}, failures, [], [], {}, []))
    assert (case / "nodes/n1/data").exists() is kept
