"""The dev container's entrypoint, on a directory that stands in for cgroup v2. The emulated machine has a real one."""

import subprocess
from pathlib import Path

import pytest

ENTRYPOINT = Path(__file__).parents[2] / ".devcontainer/entrypoint.sh"
#: The write fails while `cgroup.subtree_control` is a directory. That is removed after `$1` moves of the processes.
STAND_INS = """
busy=$1
set -- true
unshare() { :; }
setsid() { touch engine; }
rm() { :; }
sleep() { wait; }
kill() { :; }
mkdir() {
  command mkdir "$@"
  if [ "$busy" = 0 ]; then rmdir cgroup.subtree_control; fi
  busy=$((busy - 1))
}
"""


@pytest.mark.parametrize(("busy", "starts"), [(0, True), (3, True), (1000, False)])
def test_delegation_is_repeated_and_its_failure_is_reported(tmp_path, busy, starts):
    for name, text in {"cgroup.type": "domain", "cgroup.procs": "7", "cgroup.controllers": "cpu"}.items():
        (tmp_path / name).write_text(text)
    (tmp_path / "cgroup.subtree_control").mkdir()
    script = ENTRYPOINT.read_text()
    for real, stand_in in {
        "=/sys/fs/cgroup": "=.",
        "=/var/log/dockerd.log": "=log",
        "[ -S /run/docker.sock ] && docker version": "[ -e engine ]",
    }.items():
        assert real in script
        script = script.replace(real, stand_in)
    command = ["sh", "-c", STAND_INS + script, "sh", str(busy)]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    assert (tmp_path / "engine").exists() == starts
    assert ("could not be delegated" in done.stderr) != starts
    assert not starts or (tmp_path / "cgroup.subtree_control").read_text() == "+cpu\n"
