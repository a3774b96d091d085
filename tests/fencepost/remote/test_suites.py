"""A suite on real Dask workers, which come and go."""

import json
import shutil
import subprocess
import sysconfig
from pathlib import Path

import pytest

from cluster import own_version
from fencepost.basics.exits import Exit
from tests.fencepost import dask_cluster
from tests.fencepost.dask_cluster import worker
from tests.fencepost.started import ROOT, finish, start
from tests.needed import needs_program
from tests.patience import PATIENCE_S, until

pytestmark = [pytest.mark.live, pytest.mark.slow]

scheduler = dask_cluster.scheduler

SYSTEM = """
from cluster.systems.lockd import Lockd

class Own(Lockd):
    pass
"""
LOAD = "workload: {kind: mutex, clients: 4, keys: 2, rate: 50/s, lease: 1s, hold: 5ms..100ms}\n"
#: Its build needs the repository.
SETUP = """
import setuptools, subprocess
commits = subprocess.check_output(["git", "rev-list", "--count", "HEAD"], text=True).strip()
setuptools.setup(name="mine", version=commits, py_modules=["mine"])
"""
ADAPTER = """
class Lock:
    server = "redis"
    packages = ["./pkg"]
    def __init__(self, server): ...
    def acquire(self, key, lease_s, wait_s): return key
    def release(self, lock): ...
"""


@pytest.fixture(autouse=True)
def project(tmp_path):
    (path := tmp_path / "project" / "ci").mkdir(parents=True)
    return path.parent


def runs_of(suite):
    code, output, errors = finish(suite, 6 * PATIENCE_S)
    assert output, errors
    return code, json.loads(output)["runs"], errors


@needs_program("redis-server")
@pytest.mark.release
def test_a_projects_adapter_gives_the_finding_the_commit_and_the_paths_of_a_local_run(project, scheduler, tmp_path):
    (project / "lock.py").write_text(ADAPTER)
    (project / "pkg").mkdir()
    (project / "pkg" / "mine.py").touch()
    (project / "pkg" / "setup.py").write_text(SETUP)
    (project / "ci" / "x.yaml").write_text(f"library: ../lock.py\ntime_limit: 2s\n{LOAD}")
    for command in ("init -q", "add .", "-c user.name=x -c user.email=x@example.org commit -qm x"):
        subprocess.run(["git", *command.split()], cwd=project, check=True)
    seen = []
    with worker(scheduler, tmp_path / "worker"):
        for store, options in (("here", ()), ("there", ("--engine", scheduler))):
            code, (run,), _ = runs_of(start("suite", "ci/x.yaml", "--json", "--store", store, *options, cwd=project))
            folder = project / run["results"]["run"]["folder"]
            versions = json.loads((folder / "versions.json").read_text())
            findings = sorted(path.parent.name for path in (project / store).glob("findings/*/finding.json"))
            seen.append((code, findings, versions["components"], versions["locations"], versions["library"]["folder"]))
    assert (seen[0], seen[0][0]) == (seen[1], Exit.VIOLATED)
    assert folder.parent == project / "there" / "x"
    assert not [path for path in (project / "there").rglob("*") if path.is_file() and b"/mirror-" in path.read_bytes()]


def test_a_killed_workers_run_is_repeated_and_a_late_worker_of_other_code_gets_none(project, scheduler, tmp_path):
    packages = tmp_path / "packages"
    shutil.copytree(ROOT / "cluster", packages / "cluster")
    for path in Path(sysconfig.get_path("purelib")).iterdir():
        (packages / path.name).symlink_to(path)
    (project / "own.py").write_text(SYSTEM)
    (project / "ci" / "x.yaml").write_text(f"system: own:Own\nnodes: 1\ntime_limit: 4s\n{LOAD}")
    (project / "ci" / "night.yaml").write_text("scenarios: [{scenario: x.yaml, seeds: 0..2}]")
    with worker(scheduler, tmp_path / "a") as first:
        suite = start("suite", "ci/night.yaml", "--json", "--engine", scheduler, cwd=project)
        until(lambda: dask_cluster.has_file(tmp_path / "a", "history.jsonl"), "a run has begun", 4 * PATIENCE_S)
        with worker(scheduler, tmp_path / "old", packages), worker(scheduler, tmp_path / "b"):
            dask_cluster.await_workers(scheduler, 3)
            first.kill()
            code, runs, errors = runs_of(suite)
    assert (code, [run["status"] for run in runs]) == (Exit.VALID, ["passed"] * 3), errors
    ran = {json.loads(file.read_text())["fencepost"] for file in project.glob("store/x/*/versions.json")}
    assert (ran, "it gets no work" in errors) == ({own_version.version()}, True)


def test_a_suite_ends_when_its_workers_are_gone(project, scheduler, tmp_path):
    (project / "x.yaml").write_text(f"nodes: 1\ntime_limit: 60s\n{LOAD}")
    with worker(scheduler, tmp_path / "a") as only:
        suite = start("suite", "x.yaml", "x.yaml", "--json", "--engine", scheduler, cwd=project)
        until(lambda: dask_cluster.has_file(tmp_path / "a", "history.jsonl"), "a run has begun", 4 * PATIENCE_S)
        only.kill()
        code, runs, _ = runs_of(suite)
    assert (code, [run["status"] for run in runs]) == (Exit.HARNESS, ["harness", "not-run"])
    until(lambda: not dask_cluster.has_file(tmp_path / "a", "x.yaml"), "the worker's run has cleaned up")
