"""The guide's scenarios for `image` and `compose`, from the command line."""

from __future__ import annotations

import random
import time

import psutil
import pytest

from tests.docker_engine import engine
from tests.fencepost.clusters import team
from tests.fencepost.places.test_killed_in_docker import MOMENT_S_MAX, STAGES, left
from tests.fencepost.started import start
from tests.patience import PATIENCE_S, until

pytestmark = [pytest.mark.containers, pytest.mark.timeout(900)]

KILLS = 20
REDIS = "image: {name: IMAGE, command: --protected-mode no --save '' --requirepass $PW}\nauth: {password: $PW}"


@pytest.mark.slow
def test_three_etcd_nodes_with_mutual_tls_meet_every_fault(tmp_path):
    image = team.etcd_project(tmp_path)
    assert len((tmp_path / "s.yaml").read_text().splitlines()) <= 15
    code, output = team.fencepost(tmp_path, "run", "s.yaml")
    assert code == 0
    assert "fault kinds 5" in " ".join(output.split())
    assert engine().images.get(image).id == f"sha256:{team.stored(tmp_path, 'versions.json')['subject']['sha256']}"
    assert not any((tmp_path / "data").iterdir())
    assert left(tmp_path) == []


@pytest.mark.slow
def test_an_audit_is_tied_to_the_image(tmp_path):
    image = team.etcd_project(tmp_path)
    (tmp_path / "suite.yaml").write_text("suite: release\nscenarios: [s.yaml]")
    code, output = team.fencepost(tmp_path, "audit", "run", "suite.yaml", "--subject", image, "--out", "audit")
    assert code == 0
    assert "not tied" not in output
    digest = engine().images.get(image).id.removeprefix("sha256:")
    assert any(digest in file.read_text() for file in (tmp_path / "audit").glob("*.json"))


@pytest.mark.slow
@pytest.mark.parametrize("jumps", [True, False])
def test_a_jump_of_the_wall_clock_of_redis_gives_two_holders(tmp_path, jumps):
    scenario = team.example("yaml").replace("image: redis:7.2", REDIS.replace("IMAGE", team.redis_image()))
    (tmp_path / "s.yaml").write_text(scenario if jumps else scenario.partition("nemesis:")[0])
    code, output = team.fencepost(tmp_path, "run", "s.yaml")
    team.assert_no_password(tmp_path, output)
    assert code == (2 if jumps else 0)
    assert ("assumed clock error" in " ".join(output.split())) == jumps


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(KILLS))
def test_a_killed_harness_leaves_nothing(tmp_path, seed):
    team.etcd_project(tmp_path)
    chance = random.Random(seed)
    stage = list(STAGES)[seed % len(STAGES)]
    scenario = (tmp_path / "s.yaml").read_text().partition("nemesis:")[0].replace("30s", "6s")
    faults = "[{fault: partition, shape: one, at: 0s, for: 2s}, {fault: pause, target: one, at: 500ms, for: 2s}]"
    (tmp_path / "s.yaml").write_text(f"{scenario}nemesis: {faults}")
    process = start("run", "s.yaml", cwd=tmp_path, long_budgets=True)
    try:
        until(lambda: STAGES[stage](tmp_path) or process.poll() is not None, stage, 5 * PATIENCE_S)
        time.sleep(chance.uniform(0, MOMENT_S_MAX * (3 if "network" in stage else 1)))
        assert process.poll() in (None, 0, 2, 3)
    finally:
        process.kill()
        process.communicate()
    print(f"killed after {stage}, with {left(tmp_path)}")
    until(lambda: left(tmp_path) + processes_in(tmp_path) == [], "nothing is left", 3 * PATIENCE_S)
    assert not any((tmp_path / "data").iterdir())


def processes_in(folder):
    return [one for one in psutil.process_iter(["cwd"]) if (one.info["cwd"] or "").startswith(str(folder))]
