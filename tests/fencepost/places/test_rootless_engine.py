"""An engine without root's rights, which a Docker context names: nodes run there, and what it can't do to them is told
in one line each. As root only, which becomes somebody else."""

from __future__ import annotations

import json
import os
import subprocess

import docker
import pytest

from tests import ordinary_user
from tests.fencepost.other_engines import SCENARIO
from tests.needed import needs
from tests.rootless_engine import missing, rootless_engine

#: Faults take turns, so on a busy machine a late one may still be waiting when the run ends.
MORE = """\
  - {fault: pause, target: one, at: 100ms, for: 500ms}
  - {fault: starve, target: one, cpu: 20%, at: 700ms, for: 500ms}
  - {fault: clock, clock: wall, target: one, jump: +5s, at: 5s, for: 1s}
coverage: {partitions: 1, kills: 1, clocks: 1, fault_kinds: 3}
"""


@pytest.mark.slow
@pytest.mark.containers
@needs("only root can become somebody else" if os.geteuid() != 0 else missing())
def test_nodes_run_where_the_engine_is_an_ordinary_users() -> None:
    with rootless_engine() as home:
        (home / "s.yaml").write_text(SCENARIO + MORE)
        command = [*ordinary_user.python(), "-m", "fencepost", "run", "s.yaml", "--json"]
        env = {name: value for name, value in os.environ.items() if not name.startswith("DOCKER_")}
        env["DOCKER_CONFIG"] = str(home / ".docker")
        run = subprocess.run(command, cwd=home, env=env, capture_output=True, text=True, timeout=200, check=False)
        info = docker.DockerClient(f"unix://{home}/run/docker.sock").info()
    assert "name=rootless" in info["SecurityOptions"]
    assert run.returncode == 0, (run.stdout, run.stderr)
    warnings = json.loads(run.stdout)["warnings"]
    if info["CgroupDriver"] == "none":
        told = [warning for warning in warnings if "did not take place" in warning]
        assert [warning.split("(")[1].split(")")[0] for warning in told] == ["pause", "starve"]
        assert not any("\n" in warning for warning in told)
