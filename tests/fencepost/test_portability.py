"""Other Pythons, other systems (imitated by removing what they lack) and projects whose names clash with ours."""

import os
import socket
import subprocess
import sys
from types import SimpleNamespace

import pytest

from cluster import linux_only
from cluster.libraries.fork_launcher import ForkedProcess, Launcher
from cluster.places.networks.async_process import HostProcess
from tests.fencepost.started import ROOT
from tests.fencepost.typed import fencepost

CALM = """
place: sim
nodes: 3
seed: 1
time_limit: 2s
workload: {kind: mutex, clients: 3, keys: 1, rate: 30/s, lease: 1s, hold: 50ms..200ms}
"""
NOT_POSIX = """
import asyncio, multiprocessing.resource_tracker, os, signal, subprocess, sys, sysconfig, psutil
sysconfig.get_config_vars()
sys.modules.update(dict.fromkeys(["fcntl", "resource", "termios", "pwd", "grp"]))
for module, names in ((os, "O_CLOEXEC fork geteuid pwrite"), (signal, "SIGHUP SIGURG SIGSTOP SIGKILL pthread_kill")):
    for name in names.split():
        delattr(module, name)
from fencepost.cli import main
sys.platform = "other"
main()
"""


@pytest.fixture
def python(tmp_path):
    (tmp_path / "calm.yaml").write_text(CALM)
    (tmp_path / "broken.yaml").write_text(CALM + "mutant: every-node-grants\n")

    def run(code, *words):
        done = subprocess.run([sys.executable, *words], cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.returncode == code, done.stdout + done.stderr
        assert "Traceback" not in done.stderr
        return done.stdout + done.stderr

    return run


@pytest.mark.slow
def test_simulating_checking_and_explaining_need_no_posix(python):
    assert "INVALID" in python(1, "-c", NOT_POSIX, "run", "broken.yaml")
    assert "INVALID" in python(1, "-c", NOT_POSIX, "check", "store/latest")
    assert "lock" in python(1, "-c", NOT_POSIX, "explain")
    python(0, "-c", NOT_POSIX, "validate", "demo")
    assert "needs Linux" in python(255, "-c", NOT_POSIX, "run", "calm.yaml", "--place", "local")
    assert "needs Linux" in python(255, "-c", NOT_POSIX, "run", "celery-once-late-clear")


@pytest.mark.parametrize("words", [("test", "redis-py"), ("doctor",)], ids=" ".join)
def test_commands_that_need_linux_say_so_in_one_line(python, words):
    (line,) = python(254, "-c", NOT_POSIX, *words).splitlines()
    assert "needs Linux" in line


@pytest.mark.parametrize("command", ["test redis-py", "run demo", "run test.yaml", "suite test.yaml"])
def test_a_mac_is_pointed_to_the_container(command, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "test.yaml").write_text("{library: redis-py, test: {}}")
    monkeypatch.setattr(linux_only, "sys", SimpleNamespace(platform="darwin"))
    done = fencepost(*command.split())
    assert done.returncode in (254, 255)
    assert linux_only.ADVICE in " ".join((done.stdout + done.stderr).split())


async def test_a_process_is_awaited_on_a_python_without_pidfd_open(monkeypatch):
    monkeypatch.delattr(os, "pidfd_open", raising=False)
    assert await HostProcess(subprocess.Popen(["sh", "-c", "sleep 0.2; exit 7"])).wait() == 7  # noqa: ASYNC220


async def test_clients_are_forked_on_a_python_without_pidfd_open(monkeypatch):
    monkeypatch.delattr(os, "pidfd_open", raising=False)
    assert Launcher(fork=True).forks
    with subprocess.Popen(["sh", "-c", "sleep 0.2"]) as client:  # noqa: ASYNC220
        reply, server = socket.socketpair()
        server.close()
        await ForkedProcess(client.pid, reply).wait()
        assert client.poll() == 0


@pytest.mark.slow
def test_pytest_runs_named_scenarios_in_a_project_with_our_package_names(python, tmp_path):
    (tmp_path / "checker").mkdir()
    for file in ("checker/__init__.py", "cluster.py"):
        (tmp_path / file).write_text("MINE = True\n")
    (tmp_path / "test_own.py").write_text(
        "import checker, fencepost\n"
        "def test_own():\n"
        "    assert 'seed 1' in fencepost.run('broken.yaml').explain()\n"
        "    import cluster, checker as again\n"
        "    assert cluster.MINE and again is checker\n"
    )
    output = python(1, "-m", "pytest", "calm.yaml", "broken.yaml", "test_own.py")
    assert "1 failed, 2 passed" in output
    assert "FAILED broken.yaml" in output
    assert "repro.yaml" in output


@pytest.mark.parametrize("fixture", ["fencepost_lock", pytest.param("fencepost_test", marks=pytest.mark.slow)])
def test_the_fixtures_load_in_a_project_with_our_package_names(python, tmp_path, fixture):
    (tmp_path / "cluster.py").write_text("MINE = True\n")
    (tmp_path / "test_own.py").write_text(f"import cluster\ndef test_own({fixture}):\n    {fixture}(lambda: None)\n")
    assert "<lambda> is defined in a function" in python(1, "-m", "pytest")


@pytest.mark.slow
def test_tests_that_use_the_fixture_have_the_mark(python, tmp_path):
    (tmp_path / "test_own.py").write_text("def test_lock(fencepost_lock): pass\ndef test_other(): pass\n")
    assert "1 passed, 1 deselected" in python(0, "-m", "pytest", "-m", "not fencepost")


def test_no_message_advises_installing_our_name_from_an_index():
    sources = [file for package in ("cluster", "fencepost") for file in (ROOT / package).rglob("*.py")]
    assert not [file for file in sources if "install 'fencepost[" in file.read_text()]
