"""A Dask scheduler and workers on loopback, as processes."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

import pytest

from fencepost.workers import worker_pools
from tests.patience import PATIENCE_S


@contextmanager
def process(*arguments: str, packages: Path | None = None, **variables: str) -> Iterator[subprocess.Popen[bytes]]:
    """`python -m ARGUMENTS`, killed at the end if it still runs. `packages`: where it finds all but the standard
    library."""
    path = os.pathsep.join(filter(None, sys.path)) if packages is None else str(packages)
    with subprocess.Popen(
        [sys.executable, *([] if packages is None else ["-S", "-P"]), "-m", *arguments],
        env={**os.environ, "PYTHONPATH": path, **variables},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    ) as running:
        try:
            yield running
        finally:
            running.kill()


@pytest.fixture
def scheduler(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """The address of a scheduler without workers."""
    monkeypatch.setattr(worker_pools, "CONNECT_S", PATIENCE_S)
    told = tmp_path / "scheduler.json"
    with process(
        "distributed.cli.dask_scheduler", "--host", "127.0.0.1", "--port", "0", "--no-dashboard",
        "--dashboard-address", "127.0.0.1:0", "--scheduler-file", str(told),
    ) as running:  # fmt: skip
        deadline = time.monotonic() + PATIENCE_S
        while not (told.exists() and told.stat().st_size):
            assert running.poll() is None, "the scheduler ended"
            assert time.monotonic() < deadline
            time.sleep(0.05)
        yield json.loads(told.read_text())["address"].replace("tcp://", worker_pools.DASK)


def worker(
    scheduler: str, folder: Path, packages: Path | None = None
) -> AbstractContextManager[subprocess.Popen[bytes]]:
    address = scheduler.replace(worker_pools.DASK, "tcp://")
    return process(
        "distributed.cli.dask_worker", address, "--host", "127.0.0.1", "--nthreads", "1", "--no-nanny",
        "--no-dashboard", "--dashboard-address", "127.0.0.1:0", "--local-directory", str(folder),
        packages=packages, FENCEPOST_CACHE=str(folder),
    )  # fmt: skip


def await_workers(scheduler: str, count: int) -> None:
    from distributed import Client

    with Client(scheduler.replace(worker_pools.DASK, "tcp://"), set_as_default=False) as client:
        client.wait_for_workers(count, timeout=2 * PATIENCE_S)


def has_file(folder: Path, name: str) -> bool:
    """Whether a task of the worker in `folder` has a file of this name."""
    return any(name in files for _, _, files in os.walk(folder / "projects"))
