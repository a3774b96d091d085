"""The rules that every worker keeps, on this machine and on Dask."""

import asyncio
import contextlib
import json
import os
import signal
import sys
import threading
from functools import partial
from pathlib import Path

import psutil
import pytest

from fencepost import scenario as scenarios
from fencepost.basics.exits import Exit, UserError
from fencepost.campaigns.locktest.clusters import worker
from fencepost.workers import warm_process, worker_pools
from fencepost.workers.calls import Interrupter, LostError
from fencepost.workers.local import LocalWorkers
from fencepost.workers.remote.sessions import DaskWorkers
from tests.fencepost import dask_cluster
from tests.fencepost.started import SHORT, finish, nodes_of, start
from tests.patience import PATIENCE_S, until

ROOT = Path(__file__).parents[3]
SCENARIO = scenarios.load(ROOT / "workloads" / "scenarios" / "mutex-kills.yaml")

scheduler = dask_cluster.scheduler


@pytest.fixture
def local(monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    with contextlib.closing(LocalWorkers()) as workers:
        yield workers


@pytest.fixture
def on_dask(scheduler, tmp_path):
    with dask_cluster.worker(scheduler, tmp_path / "worker"), worker_pools.named(scheduler).open() as pool:
        yield DaskWorkers(pool, SCENARIO, tmp_path)


def doubles_a_file(folder, scenario, link):
    link.fetch([folder])
    (folder / "out").write_text(link.ask(1) * (folder / "in").read_text())
    link.deliver([folder])
    return scenario.name, folder, sys.argv


def raises(*_):
    raise KeyError("mistake")


def dies(*_):
    os.kill(os.getpid(), signal.SIGKILL)


def awaits_a_signal(_, link):
    try:
        link.ask("ready")
        threading.Event().wait(PATIENCE_S)
    except KeyboardInterrupt:
        return "healed"


def ancestors(*_):
    assert os.read(0, 1) == b""
    return os.getpid(), psutil.Process().parent().ppid()


@pytest.mark.live
@pytest.mark.parametrize("kind", ["local", pytest.param("on_dask", marks=pytest.mark.slow)])
def test_every_way_in_which_a_call_ends(request, tmp_path, kind):
    interrupter = Interrupter()
    call = partial(request.getfixturevalue(kind).call, scenario=SCENARIO, interrupter=interrupter)
    (folder := tmp_path / "case").mkdir()
    (folder / "in").write_text("x")
    assert call(partial(doubles_a_file, folder), answer=lambda number: number + 1) == (SCENARIO.name, folder, sys.argv)
    assert (folder / "out").read_text() == "xx"
    with pytest.raises(UserError, match="mistake"):
        call(raises)
    with pytest.raises(LostError, match="-9"):
        call(dies)
    assert call(awaits_a_signal, answer=lambda _: interrupter.interrupt()) == "healed"
    with pytest.raises(LostError):
        call(ancestors)


def test_workers_are_forks_of_one_process_and_end_with_their_caller(local):
    (first, warm), (second, same) = (local.call(ancestors, SCENARIO, Interrupter()) for _ in range(2))
    assert (first != second, warm) == (True, same)
    assert local.call(awaits_a_signal, SCENARIO, Interrupter(), lambda _: local.close()) == "healed"
    assert not any(map(psutil.pid_exists, (first, second, warm)))


def test_a_parent_that_cannot_start_is_an_error_and_not_a_hang(local, monkeypatch):
    monkeypatch.setattr(warm_process, "COMMAND", ("false",))
    with pytest.raises(LostError):
        local.call(ancestors, SCENARIO, Interrupter())


def reports_itself(_, __, link):
    link.ask(None)
    link.ask((None, {"pid": os.getpid()}))


@pytest.mark.live
@pytest.mark.slow
async def test_a_deadline_does_not_abandon_a_cluster_that_is_cleaning_up(local, tmp_path, monkeypatch):
    monkeypatch.setattr(worker, "_work", reports_itself)
    worker.source.set(local)
    loop = asyncio.get_running_loop()
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(None) as deadline, worker.started(SCENARIO, tmp_path / "log") as cluster:
            process = psutil.Process((await cluster.roles())["pid"])
            process.suspend()
            loop.call_later(0.2, process.resume)
            deadline.reschedule(loop.time())
    assert (deadline.expired(), process.is_running()) == (True, False)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, Exit.UNKNOWN), (signal.SIGKILL, -signal.SIGKILL)])
def test_the_parallel_runs_of_a_suite_end_with_it_and_are_checked(tmp_path, number, code):
    def files(name):
        return list(tmp_path.glob(f"store/short/*/{name}"))

    (tmp_path / "s.yaml").write_text(SHORT.format(limit="10m", long="1s"))
    suite = start("suite", "s.yaml", "s.yaml", "--jobs=2", cwd=tmp_path)
    try:
        until(lambda: sum("invoke" in one.read_text() for one in files("history.jsonl")) == 2, "both run")
    finally:
        os.killpg(suite.pid, number)
    assert finish(suite)[0] == code
    until(lambda: len(files("results.json")) == 2 and not nodes_of(tmp_path), "both have ended")
    assert {json.loads(one.read_text())["run"]["interrupted"] for one in files("results.json")} == {"SIGTERM"}
