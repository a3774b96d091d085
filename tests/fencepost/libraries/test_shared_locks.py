"""Semaphores and locks for readers and writers, from the adapter to the verdict, on real servers."""

import json
from pathlib import Path

import pytest

from fencepost.scenario import ScenarioError, load
from tests.fencepost.typed_apart import fencepost
from tests.patience import STRETCHES

ADAPTERS = Path(__file__).with_name("shared_locks.py")
SCENARIO = """
library: shared_locks:{}
time_limit: 3s
workload: {{kind: {}, clients: 5, keys: 1, rate: 100/s, lease: 2s, hold: 50ms..200ms, wait: 500ms}}
"""


def scenario(folder, library, kind="worker"):
    (folder / ADAPTERS.name).write_text(ADAPTERS.read_text())
    (folder / "scenario.yaml").write_text(SCENARIO.format(library, kind))
    return folder / "scenario.yaml"


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    ("library", "kind", "violated"),
    [
        ("Semaphore", "worker", []),
        ("OneTooMany", "worker", ["permits"]),
        ("ReadersOnly", "read-write", ["read-write"]),
    ],
)
def test_too_many_holders_are_found_and_no_more(library, kind, violated, tmp_path):
    file = scenario(tmp_path, library, kind)
    for stretch in STRETCHES:
        ran = fencepost("run", file, "--time-limit", f"{3 * stretch}s", "--json", cwd=tmp_path)
        results = json.loads(ran.stdout)
        found = [name for name, claim in results["claims"].items() if claim["verdict"] == "invalid"]
        assert found in ([], violated), ran.stderr
        if results["operations"]["ok"] > 30:  # the first few grants may come one by one, while clients connect
            break
    assert found == violated, ran.stderr
    assert results["operations"]["ok"] > 10


def test_only_a_lock_with_readers_is_asked_by_some(tmp_path):
    with pytest.raises(ScenarioError, match="read-write for a lock without readers"):
        load(scenario(tmp_path, "Semaphore", "read-write"))


@pytest.mark.live
@pytest.mark.slow
def test_a_semaphore_is_tried_with_all_of_its_permits(tmp_path):
    scenario(tmp_path, "OneTooMany")
    tried = fencepost("try", "shared_locks:OneTooMany", cwd=tmp_path)
    assert "failed a second client that does not wait: got the lock as well: 3 CLIENTS HOLD IT" in tried.stdout


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("name", ["semaphore", "read-write"])
def test_those_of_zookeeper_keep_their_promises_under_faults(name, tmp_path):
    ran = fencepost("run", name, "--json", cwd=tmp_path)
    assert ran.returncode == 0, ran.stdout + ran.stderr
