"""An election whose leader cannot resign, from the command line."""

import pytest

from tests.fencepost.typed_apart import fencepost

ELECTION = """
import fcntl, time

class Election:
    server = "files"
    promises = {"lease": "session"}

    def __init__(self, server):
        self.folder = server.folder

    def campaign(self, key, lease_s, started, stopped):
        with open(f"{self.folder}/{key}", "w") as file:
            fcntl.flock(file, fcntl.MODE)
            started()
            time.sleep(3600)
"""
SCENARIO = """
library: election
time_limit: 5s
workload: {kind: mutex, clients: 3, keys: 1, rate: 20/s, lease: 2s, hold: 200ms, wait: 2s}
"""


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("command", ["run scenario.yaml", "try election"])
@pytest.mark.parametrize(("mode", "code"), [("LOCK_EX", 0), ("LOCK_SH", 1)])
def test_one_leader_passes_and_two_fail(tmp_path, command, mode, code):
    (tmp_path / "election.py").write_text(ELECTION.replace("MODE", mode))
    (tmp_path / "scenario.yaml").write_text(SCENARIO)
    ran = fencepost(*command.split(), cwd=tmp_path)
    assert ran.returncode == code, ran.stdout + ran.stderr
