"""Random runs of one bug violate different checks, and their diagnosis makes them one finding."""

import subprocess
import sys

import pytest

from fencepost.findings import storage

SCENARIO = """
mutant: commit-with-minority
place: sim
nodes: 3
time_limit: 6s
workload: {kind: mutex, clients: 6, keys: 3, rate: 30/s, lease: 3s, hold: 100ms..900ms}
nemesis: [{fault: partition, shape: isolated-leader, at: 1s, for: 3s}]
"""


@pytest.mark.slow
def test_other_seeds_of_a_known_bug_are_nothing_new(tmp_path):
    (tmp_path / "split.yaml").write_text(SCENARIO)
    codes = []
    for seeds in ("0..11", "20..31"):
        (tmp_path / "night.yaml").write_text(f"scenarios: [{{scenario: split.yaml, seeds: {seeds}}}]")
        command = [sys.executable, "-m", "fencepost", "suite", "night.yaml", "--fail-on", "new"]
        codes.append(subprocess.run(command, cwd=tmp_path, capture_output=True, check=False).returncode)
    findings = storage.load(tmp_path / "store" / "findings")
    (lost_grant,) = (finding for finding in findings if finding.shown.diagnosis == "lost grant")
    assert {"mutual-exclusion", "fencing"} <= set(lost_grant.claims)
    assert codes == [1, 0]
