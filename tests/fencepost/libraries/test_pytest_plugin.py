"""The pytest plugin, in a folder of its own, as somebody has it who installed the package."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

from tests.needed import needs_program
from tests.patience import PATIENCE_S

pytest_plugins = "pytester"

SETTINGS = """
[tool.pytest.ini_options]
testpaths = ["scenarios", "tests"]
fencepost_scenarios = ["scenarios/*.yaml"]
fencepost_store = "build/runs"
asyncio_default_fixture_loop_scope = "function"
"""

CALM = """
name: calm
place: sim
time_limit: 1s
workload: {kind: mutex, clients: 2, keys: 1, rate: 50/s, lease: 500ms, hold: 10ms}
"""

#: A lock on Redis that is one, one that takes what is there, and one that gives back what may be another one's. They
#: speak to the server by themselves.
LOCKS = """
import socket
import uuid

import pytest


class Real:
    server = "redis"

    def __init__(self, server):
        self.redis = socket.create_connection((server.host, server.port)).makefile("rwb")

    def call(self, *words):
        self.redis.write(" ".join(map(str, words)).encode() + b"\\r\\n")
        self.redis.flush()
        return self.redis.readline()

    def acquire(self, key, lease_s, wait_s):
        owner = uuid.uuid4().hex
        answer = self.call("SET", key, owner, "PX", int(lease_s * 1000), *self.only)
        return (key, owner) if answer.startswith(b"+OK") else None

    only = ("NX",)

    def release(self, lock):
        own = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0"
        return self.call("EVAL", f'"{own}"', 1, *lock) == b":1\\r\\n"


class Careless(Real):
    only = ()


class Generous(Real):
    def release(self, lock):
        self.call("DEL", lock[0])


class Made:
    \"\"\"As most libraries have it: an object for each lock.\"\"\"

    def __init__(self, server, key, lease_s):
        self.locks, self.asked = Careless(server), (key, lease_s, 0)

    def acquire(self):
        self.lock = self.locks.acquire(*self.asked)
        return self.lock is not None

    def release(self):
        return self.locks.release(self.lock)


def made(server, key, lease_s):
    return Made(server, key, lease_s)


@pytest.mark.parametrize("lock", [Real, Careless, Generous, made])
def test_lock(fencepost_lock, lock):
    fencepost_lock(lock, server="redis", faults=[] if lock in (Careless, made) else ["client-pause"])
"""


def outcomes(text: str) -> dict[str, str]:
    """By test, from `-v`, also of several workers."""
    lines = re.findall(r"^(?:\[gw\d\].*?(PASSED|FAILED) )?(\S+::\S+)(?: (PASSED|FAILED))?", text, re.MULTILINE)
    return {name: first or last for first, name, last in lines if first or last}


@pytest.fixture
def project(pytester: pytest.Pytester) -> pytest.Pytester:
    """Somebody's, with two scenarios."""
    pytester.makepyprojecttoml(SETTINGS)
    for name in ("scenarios", "tests"):
        pytester.mkdir(name)
    (pytester.path / "scenarios" / "calm.yaml").write_text(CALM)
    (pytester.path / "scenarios" / "broken.yaml").write_text(CALM + "mutant: every-node-grants\n")
    return pytester


def collected(project: pytest.Pytester, *words: str) -> list[str]:
    lines = project.runpytest_inprocess("--collect-only", "-q", *words).outlines
    return [line for line in lines if "::" in line]


@pytest.mark.live
@pytest.mark.slow
def test_scenarios_are_tests(project: pytest.Pytester) -> None:
    said = project.runpytest_inprocess("-v").stdout.str()
    assert outcomes(said) == {"scenarios/broken.yaml::broken": "FAILED", "scenarios/calm.yaml::calm": "PASSED"}
    assert "held it" in said
    assert ("calm: VALID: no safety violation" in said, "broken: INVALID: unsafe" in said) == (True, True)
    assert "Traceback" not in said
    assert (project.path / "build" / "runs" / "latest").exists()
    assert collected(project, "--lf") == ["scenarios/broken.yaml::broken"]


def test_choosing(project: pytest.Pytester) -> None:
    seeds = collected(project, "-k", "calm", "--fencepost-seeds", "3..5")
    assert seeds == [f"scenarios/calm.yaml::calm[{seed}]" for seed in (3, 4, 5)]
    assert collected(project, "-m", "not fencepost") == []
    wrong = project.runpytest_inprocess("--fencepost-seeds", "many")
    assert "found 'many'; expected numbers such as 3,7 or 1..5" in wrong.stdout.str() + wrong.stderr.str()


def test_other_peoples_yaml_is_let_be(project: pytest.Pytester) -> None:
    project.makepyprojecttoml(SETTINGS.replace('fencepost_scenarios = ["scenarios/*.yaml"]', ""))
    (project.path / "tests" / "test_data.yaml").write_text("a: b\n")
    assert collected(project) == []
    assert collected(project, "--fencepost-scenarios", "scenarios/c*.yaml") == ["scenarios/calm.yaml::calm"]


@pytest.mark.live
@pytest.mark.slow
def test_a_file_that_is_no_scenario_fails_with_what_is_wrong(project: pytest.Pytester) -> None:
    (project.path / "scenarios" / "a-typo.yaml").write_text(CALM.replace("time_limit", "time_limt"))
    said = project.runpytest_inprocess("-v", "-x").stdout.str()
    assert outcomes(said) == {"scenarios/a-typo.yaml::a-typo": "FAILED"}
    assert "time_limt" in said
    assert "Traceback" not in said


@pytest.mark.live
@pytest.mark.slow
@needs_program("redis-server")
def test_a_lock_of_ones_own(project: pytest.Pytester) -> None:
    (project.path / "tests" / "test_locks.py").write_text(LOCKS)
    said = project.runpytest_subprocess("-v", "-n", "3", "tests", timeout=3 * PATIENCE_S).stdout.str()
    assert outcomes(said) == {
        "tests/test_locks.py::test_lock[Real]": "PASSED",
        "tests/test_locks.py::test_lock[Careless]": "FAILED",
        "tests/test_locks.py::test_lock[Generous]": "FAILED",
        "tests/test_locks.py::test_lock[made]": "FAILED",
    }, said
    assert " while client " in said


def test_an_unused_plugin_loads_next_to_nothing() -> None:
    program = """
import sys, pytest
before = set(sys.modules)
import fencepost.pytest_plugin
print(*set(sys.modules) - before)
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert {name.partition(".")[0] for name in done.stdout.split()} - sys.stdlib_module_names == {"fencepost"}
