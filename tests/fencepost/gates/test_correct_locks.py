"""Correct locks on real servers pass the starter scenario, and each of its faults could have shown two holders."""

import json
import shutil

import pytest

from cluster import systems
from cluster.systems.server import missing
from tests.fencepost.typed import ROOT
from tests.fencepost.typed_apart import fencepost
from tests.needed import needs

#: The shipped adapter `kazoo` would not do: a broken connection can leave its contender behind, which blocks the key.
LOCKS = {"etcd": "etcd-lock", "zookeeper": "recipe_lock:RecipeLock"}


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 6))
@pytest.mark.parametrize("system", [pytest.param(name, marks=needs(missing(systems.create(name)))) for name in LOCKS])
def test_a_correct_lock_passes_the_starter_scenario(system, seed, tmp_path):
    for name in ("recipe_lock.py", "compose.yaml"):
        shutil.copy(ROOT / "bench/releases/zookeeper" / name, tmp_path)
    fencepost("new", "scenario", "starter", "--adapter", LOCKS[system], cwd=tmp_path)
    with (tmp_path / "starter.yaml").open("a") as starter:
        starter.write(f"nodes: 3\nplace: local\nseed: {seed}\n")
    ran = fencepost("run", "starter.yaml", cwd=tmp_path)
    assert ran.returncode == 0, ran.stdout + ran.stderr
    chances = json.loads((tmp_path / "store/latest/results.json").read_text())["chances"]
    assert all(chances[fault]["guarantees"]["one holder"]["chances"] for fault in ("kill", "partition", "pause"))
