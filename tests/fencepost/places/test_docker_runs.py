"""Whole runs in Docker: the demo, and what is left and undone when the harness is killed in the middle."""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest
import yaml

from cluster.places.docker import engine as docker_engine
from cluster.places.docker.engine import AGENT_ROLE
from tests.docker_engine import containers, engine, left
from tests.fencepost.remote_runs import LASTING, faults_shown, shortened
from tests.fencepost.started import ROOT, finish, history_has, start
from tests.fencepost.traces import left as left_of
from tests.patience import PATIENCE_S, until

pytestmark = [pytest.mark.slow, pytest.mark.containers]


def run_of(folder: Path) -> str:
    """The name that the engine knows a run's things by."""
    (left,) = [left for left in docker_engine.resources(engine()) if left.folder == folder]
    return left.run


@pytest.mark.release
def test_the_demo_is_valid_in_docker_and_every_fault_has_evidence(tmp_path: Path) -> None:
    engine()
    scenario = shortened(ROOT / "workloads" / "scenarios" / "demo.yaml")
    (tmp_path / "demo.yaml").write_text(yaml.safe_dump(scenario))
    process = start("run", "demo.yaml", "--place", "docker", "--json", cwd=tmp_path, long_budgets=True)
    code, stdout, stderr = finish(process)
    document = json.loads(stdout)
    assert (code, document["verdict"]) == (0, "valid"), stderr
    folder = (tmp_path / document["run"]["folder"]).resolve()
    assert document["coverage"]["faults"] == faults_shown(folder)
    assert {path.name for path in (folder / "nodes").iterdir() if path.is_dir()} == {"n1", "n2", "n3", "n4", "n5"}
    for node in ("n1", "n2", "n3", "n4", "n5"):
        assert "event=started" in (folder / "nodes" / node / "node.log").read_text()
    assert left_of(folder) == []


@pytest.fixture
def killed(tmp_path: Path) -> Iterator[Path]:
    """The folder of a run whose harness was killed with three faults in effect, and what cleans up after it as well."""
    engine()
    (tmp_path / "s.yaml").write_text(LASTING)
    process = start("run", "s.yaml", "--json", cwd=tmp_path, long_budgets=True)
    run = None
    try:
        until(
            lambda: (
                all(history_has(tmp_path, f'"{kind}"', '"injected"') for kind in ("partition", "pause", "kill"))
                or process.poll() is not None
            ),
            "three faults",
            3 * PATIENCE_S,
        )
        assert process.poll() is None, process.communicate()
        folder = (tmp_path / "store" / "latest").resolve()
        run = run_of(folder)
        code, _, stderr = finish(start("heal", cwd=tmp_path))
        assert code == 254
        assert f"the run is still alive (process {process.pid}) and heals its own faults" in stderr
        assert left(run) == ["6 containers and 2 networks"]
        assert blocked(run) == ["n1", "n2"]  # now: a cut outlives its harness by a few seconds only
        for reaper in psutil.Process(process.pid).children():
            reaper.kill()
        process.kill()
        process.communicate()
        yield folder
    finally:
        if process.poll() is None:
            process.kill()
            process.communicate()
        if run is not None:
            docker_engine.remove(engine(), run)


def blocked(run: str) -> list[str]:
    """The agents that block somebody."""
    found = []
    for node, agent in containers(run, AGENT_ROLE).items():
        rules = agent.exec_run(["nft", "list", "table", "inet", "fencepost"]).output.decode()
        if re.search(r"elements = \{ \d", rules):
            found.append(node)
    return sorted(found)


@pytest.mark.release
def test_heal_undoes_what_a_killed_harness_left(killed: Path, tmp_path: Path) -> None:
    run = run_of(killed)
    until(lambda: not blocked(run), "the cut ends by itself")
    code, stdout, stderr = finish(start("heal", "--json", cwd=tmp_path))
    assert code == 0, stderr
    document = json.loads(stdout)
    assert document["removed"] == [f"6 containers and 2 networks of {killed}"]
    assert document["healed"] == ["f1", "f2", "f3"]
    assert document["kept"] == document["failed"] == []
    assert left(run) == []
    for node in ("n1", "n2", "n3"):
        assert "event=started" in (killed / "nodes" / node / "node.log").read_text()
    code, stdout, _ = finish(start("heal", killed, cwd=tmp_path))
    assert (code, stdout) == (0, "nothing was left to heal\n")


def test_without_an_engine_a_run_says_so(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/docker.sock")
    (tmp_path / "s.yaml").write_text(LASTING)
    code, stdout, stderr = finish(start("run", "s.yaml", "--json", cwd=tmp_path))
    assert code == 255
    assert json.loads(stdout)["run"]["failure"].startswith("Docker can't be reached: ")
    assert "Start its engine" in stderr
    code, _, stderr = finish(start("image", "build", cwd=tmp_path))
    assert code == 255
    assert stderr.startswith("fencepost: Docker can't be reached: ")


def test_doctor_tells_what_there_is_and_what_would_enable_the_rest(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    engine()
    code, stdout, stderr = finish(start("doctor", "--json", cwd=tmp_path))
    assert code == 0, stderr
    document = json.loads(stdout)
    checks = {check["name"]: check for check in document["checks"]}
    assert checks["docker"]["ok"]
    assert checks["image"]["ok"]
    assert document["scenarios"]["unable"] == {}
    assert all(check["remedy"] for check in checks.values() if not check["ok"])
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/docker.sock")
    code, stdout, _ = finish(start("doctor", cwd=tmp_path))
    assert code == 0
    assert re.search(r"^docker +no +Docker can't be reached", stdout, re.MULTILINE)
    assert "install and start Docker" in stdout
    assert "no node can run at docker: see the failed check of docker and image" in stdout
    assert "at docker: all are supported" not in stdout
    code, stdout, _ = finish(start("doctor", "--place", "docker", "--json", cwd=tmp_path))
    assert (code, json.loads(stdout)["places"]["impossible"]) == (255, {"docker": ["docker", "image"]})
    assert finish(start("doctor", "--place", "local", cwd=tmp_path))[0] == 0


def test_doctor_leaves_the_machine_as_it_was() -> None:
    def state() -> list[str]:
        tables = ["nft", "list", "tables"], ["ip", "link"], ["iptables-save", "-t", "filter"]
        return [subprocess.run(command, capture_output=True, text=True, check=False).stdout for command in tables]

    before = state()
    code, _, _ = finish(start("doctor", cwd=Path(os.curdir)))
    assert code == 0
    # Other runs may come and go, and Docker's rules with them; ours must not be among them.
    assert "fencepost" not in "".join(state()[0:1]).lower() or "fencepost" in before[0].lower()
    assert "FENCEPOST" not in state()[2]
