"""A harness that is killed at any moment leaves nothing in Docker, without anybody's help."""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import psutil
import pytest

from cluster.places import leftovers
from tests.docker_engine import engine
from tests.fencepost.started import history_has, start
from tests.patience import PATIENCE_S, until

pytestmark = pytest.mark.containers

SCENARIO = """
place: docker
nodes: 3
time_limit: 3s
workload: {kind: mutex, clients: 3, keys: 2, rate: 50/s, lease: 1s, hold: 5ms..20ms}
nemesis:
  - {fault: partition, shape: one, every: 1s, for: 500ms}
  - {fault: pause, target: one, at: 500ms, for: 2s}
  - {fault: kill, target: one, at: 1s, for: 1s}
"""

KILLS = 50
#: These stand for all of them where time is short: one while containers are made, one while faults are in effect.
CHOSEN = (3, 5)

#: What has to be true before the moment is drawn: machines differ in how long a run takes to get there.
STAGES: dict[str, Callable[[Path], bool]] = {
    "its start": lambda _: True,
    "its first network": lambda folder: any("network" in thing for thing in left(folder)),
    "its faults": lambda folder: history_has(folder, '"phase"', '"main"'),
    "its end": lambda folder: history_has(folder, '"phase"', '"end"'),
}
#: How long after that the harness dies, at most.
MOMENT_S_MAX = 3.0


def left(folder: Path) -> list[str]:
    """What runs in this folder have in the engine and among the processes, and who cleans up after them."""
    found, problem = leftovers.find()
    assert problem is None
    things = [one.describe() for one in found if one.folder is not None and one.folder.is_relative_to(folder)]
    for process in psutil.process_iter(["cmdline"]):
        command = " ".join(process.info["cmdline"] or ())
        if "reaper" in command and str(folder) in command:
            things.append(command)
    return things


@pytest.fixture(scope="module")
def folders() -> Iterator[list[Path]]:
    """Of all runs that were killed. Nothing of them comes back: the engine may still do what a dead harness wanted."""
    folders: list[Path] = []
    yield folders
    assert [thing for folder in folders for thing in left(folder)] == []


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "seed", [pytest.param(seed, marks=[] if seed in CHOSEN else pytest.mark.slow) for seed in range(KILLS)]
)
def test_soon_nothing_is_left(seed: int, tmp_path: Path, folders: list[Path]) -> None:
    engine()
    folders.append(tmp_path)
    chance = random.Random(seed)
    stage, moment_s = chance.choice(list(STAGES)), chance.uniform(0, MOMENT_S_MAX)
    (tmp_path / "s.yaml").write_text(SCENARIO)
    process = start("run", "s.yaml", "--seed", seed, cwd=tmp_path, long_budgets=True)
    try:
        until(lambda: STAGES[stage](tmp_path) or process.poll() is not None, stage, 5 * PATIENCE_S)
        time.sleep(moment_s)
    finally:
        over = process.poll() is not None
        process.kill()
        process.communicate()
    killed, there = time.monotonic(), left(tmp_path)
    until(lambda: left(tmp_path) == [], "nothing is left", 3 * PATIENCE_S)
    took = time.monotonic() - killed
    print(f"{moment_s:.1f} s after {stage}{', when it was over' * over}: {there}; gone {took:.0f} s later")
