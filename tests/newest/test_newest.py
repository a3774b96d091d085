import os
import subprocess
import sys
from unittest import mock

import pytest

from cluster.systems import conda
from cluster.venvs import cache
from tests.docker_engine import compose_engine
from tests.emulated import machine
from tests.needed import needs

pytestmark = [pytest.mark.slow, pytest.mark.release, pytest.mark.containers, pytest.mark.timeout(1800)]

SCENARIO = """\
library: my_lock
time_limit: 15s
workload: {kind: mutex, clients: 3, keys: 1, rate: 10/s, lease: 4s, hold: 1s..2s}
nemesis:
  - {fault: clock, target: all, jump: +60s, at: 1s, every: 2s, for: 1s}
  - {fault: partition, shape: one, at: 6s, for: 2s}
  - {fault: kill, target: one, at: 10s, for: 1s}
"""


def test_the_starter_project_gets_its_verdicts_with_the_newest_python_and_compose(tmp_path):
    compose_engine()
    with mock.patch.object(cache, "cache_folder", return_value=tmp_path):  # a cached environment is never updated
        newest = conda.install(["python", "docker-compose"], print)
    print({name: newest.versions[name] for name in ("python", "docker-compose")})
    machine.call(sys.executable, "-m", "uv", "pip", "install", "-p", newest.program("python"), "-e", machine.CHECKOUT)
    plugins, project = tmp_path / "cli-plugins", tmp_path / "project"
    for folder in (plugins, project):
        folder.mkdir()
    (plugins / "docker-compose").symlink_to(newest.program("docker-compose"))
    environment = os.environ | {"DOCKER_CONFIG": str(tmp_path)}
    assert machine.call(plugins / "docker-compose", "version") == machine.call(
        "docker", "compose", "version", env=environment
    )

    def fencepost(*arguments, **variables):
        command = [newest.program("fencepost"), *arguments]
        return subprocess.run(command, cwd=project, env=environment | variables, check=False).returncode

    assert fencepost("new", "service", "my-lock") == 0
    (project / "faults.yaml").write_text(SCENARIO)
    assert fencepost("run", "faults.yaml") == 0
    assert fencepost("run", "faults.yaml", CLOCK="wall") == 1


@needs(None if os.geteuid() == 0 else "it needs root to build the machine's file system")
def test_clock_faults_work_on_debian_s_newest_kernel(tmp_path):
    machine.call(machine.CHECKOUT / "tests/install-needs", "emulated/needs")
    command = ["python3", "-m", "tests.emulated.clock_faults"]
    console = machine.run(command, tmp_path, machine.newest_kernel(), docker=False)
    print(console)
    assert "the command exited with 0" in console
