"""Engines: work runs on a real Dask cluster of processes, survives the loss of a worker, and is counted once."""

from __future__ import annotations

import json
import os
import shutil
import signal
import sysconfig
import time
from collections import Counter
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest

from fencepost import scenario as scenarios
from fencepost.basics.exits import Exit
from fencepost.campaigns.fuzzing.simulated import fuzz
from fencepost.campaigns.fuzzing.simulated.fuzz import JobResult, Tally
from fencepost.workers import worker_pools
from tests.fencepost import dask_cluster
from tests.fencepost.dask_cluster import worker
from tests.fencepost.typed import fencepost
from tests.patience import PATIENCE_S

scheduler = dask_cluster.scheduler

FOLDER = Path(__file__).parents[3] / "workloads" / "scenarios"


@pytest.mark.live
@pytest.mark.slow
def test_a_dask_worker_that_is_killed_costs_nothing_and_nothing_is_counted_twice(
    scheduler: str, tmp_path: Path
) -> None:
    plan = replace(scenarios.load(FOLDER / "mutex-kills.yaml"), time_limit_ns=4 * 10**9, nemesis=())
    engine = worker_pools.named(scheduler)
    seen: Counter[int] = Counter()
    with ExitStack() as stack:
        workers = [stack.enter_context(worker(scheduler, tmp_path / str(number))) for number in range(2)]
        with engine.open() as pool:
            deadline = time.monotonic() + PATIENCE_S
            while engine.width(pool) < len(workers):
                assert time.monotonic() < deadline
                time.sleep(0.1)

        def observe(tally: Tally, ran: JobResult) -> None:
            seen[ran.seed] += 1
            if tally.runs == 3:
                os.kill(workers[0].pid, signal.SIGKILL)

        tally = fuzz.fuzz(
            fuzz.jobs([plan], range(12)), engine.open, engine.width, keep_going=True, for_s=None, observe=observe
        )
        assert workers[0].wait(PATIENCE_S) == -signal.SIGKILL
        assert workers[1].poll() is None
    assert (tally.exit, tally.runs, tally.failed) == (Exit.VALID, 12, [])
    assert seen == Counter(range(12))


@pytest.mark.live
@pytest.mark.slow
def test_the_runs_of_a_suite_come_back_from_its_workers(scheduler: str, tmp_path: Path) -> None:
    load = "{kind: mutex, clients: 4, keys: 2, rate: 50/s, lease: 1s, hold: 5ms..100ms}"
    calm = f"place: sim\nnodes: 3\ntime_limit: 2s\nworkload: {load}\nchecks: [mutual-exclusion]\n"
    suite = tmp_path / "suite"
    suite.mkdir()
    (suite / "bad.yaml").write_text("nodes: many\n")
    (suite / "broken.yaml").write_text(f"name: broken\nmutant: every-node-grants\n{calm}")
    (suite / "sound.yaml").write_text(f"name: sound\n{calm}")
    store = tmp_path / "a store"
    with worker(scheduler, tmp_path / "1"), worker(scheduler, tmp_path / "2"):
        done = fencepost("suite", suite, "--engine", scheduler, "--store", store, "--json")
    runs = {run["scenario"]: run for run in json.loads(done.stdout)["runs"]}
    assert {name: run["status"] for name, run in runs.items()} == {
        "bad": "bad-file", "broken": "violation", "sound": "passed"
    }  # fmt: skip
    for name in ("broken", "sound"):
        folder = Path(runs[name]["results"]["run"]["folder"])
        assert folder.parent == store / name
        assert fencepost("check", folder).returncode == runs[name]["results"]["run"]["exit_code"]
        assert f"fencepost repro &#39;{folder}/repro.yaml&#39;" in (folder / "report.html").read_text()
    assert len(list((store / "findings").glob("*/repro.yaml"))) == 1


@pytest.mark.live
@pytest.mark.slow
def test_a_worker_without_fencepost_is_named(scheduler: str, tmp_path: Path) -> None:
    packages = tmp_path / "packages"
    packages.mkdir()
    for path in Path(sysconfig.get_path("purelib")).iterdir():
        if "fencepost" not in path.name:
            (packages / path.name).symlink_to(path)
    with (
        worker(scheduler, tmp_path / "worker", packages),
        pytest.raises(worker_pools.EngineError, match=r"the Dask worker tcp://127\.0\.0\.1:\d+ has no fencepost"),
    ):
        worker_pools.named(scheduler).open()


@pytest.mark.live
@pytest.mark.slow
def test_a_worker_with_other_code_of_the_same_release_is_refused(scheduler: str, tmp_path: Path) -> None:
    packages = tmp_path / "packages"
    shutil.copytree(FOLDER.parents[1] / "cluster", packages / "cluster")
    for path in Path(sysconfig.get_path("purelib")).iterdir():
        (packages / path.name).symlink_to(path)
    with (
        worker(scheduler, tmp_path / "worker", packages),
        pytest.raises(worker_pools.EngineError, match="this machine has"),
    ):
        worker_pools.named(scheduler).open()


@pytest.mark.live
@pytest.mark.slow
def test_a_scheduler_without_workers_is_named(scheduler: str, monkeypatch: pytest.MonkeyPatch) -> None:
    from distributed import Client

    # Only this is waited for in full; to connect may take its time.
    wait = Client.wait_for_workers
    monkeypatch.setattr(Client, "wait_for_workers", lambda self, count, timeout: wait(self, count, min(timeout, 0.5)))
    with pytest.raises(worker_pools.EngineError, match=r"has no workers: start some with `dask worker tcp://127"):
        worker_pools.named(scheduler).open()


def test_a_scheduler_that_is_not_there_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worker_pools, "CONNECT_S", 0.3)
    with pytest.raises(worker_pools.EngineError, match=r"no Dask scheduler answers at tcp://127\.0\.0\.1:1"):
        worker_pools.named("dask://127.0.0.1:1").open()


@pytest.mark.parametrize("text", ["dask://", "dask://host", "ray://host:1", "host:8786", "dask://host:port"])
def test_what_is_no_engine_is_refused(text: str) -> None:
    with pytest.raises(worker_pools.EngineError, match=r"such as dask://10\.0\.0\.7:8786"):
        worker_pools.named(text)


def test_a_number_of_processes_is_no_matter_of_a_scheduler() -> None:
    with pytest.raises(worker_pools.EngineError, match="--jobs does not apply to a Dask cluster"):
        worker_pools.named("dask://host:1", 3)
