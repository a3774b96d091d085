"""A harness that is killed at any moment leaves nothing in Docker, without anybody's help."""

from __future__ import annotations

import random
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.docker_engine import engine
from tests.fencepost.places.killed_runs import MOMENT_S_MAX, STAGES, left
from tests.fencepost.started import start
from tests.patience import PATIENCE_S, until

pytestmark = [pytest.mark.slow, pytest.mark.containers]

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


@pytest.fixture(scope="module")
def folders() -> Iterator[list[Path]]:
    """Of all runs that were killed. Nothing of them comes back: the engine may still do what a dead harness wanted."""
    folders: list[Path] = []
    yield folders
    assert [thing for folder in folders for thing in left(folder)] == []


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("seed", "stage"), list(enumerate(STAGES)))
def test_soon_nothing_is_left(seed: int, stage: str, tmp_path: Path, folders: list[Path]) -> None:
    engine()
    folders.append(tmp_path)
    moment_s = random.Random(seed).uniform(0, MOMENT_S_MAX)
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
