"""A process that wants a whole core, under a quota of ours: what the kernel says that it used."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator

import psutil
import pytest

from cluster.places.processes.cpu_quota import CpuQuota, cpu_time_ns
from tests.patience import eventually


@pytest.fixture
def greedy() -> Iterator[int]:
    process = subprocess.Popen([sys.executable, "-c", "while True: pass"])
    yield process.pid
    process.kill()
    process.wait()


def signalled(pid: int, number: signal.Signals) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, number)


@pytest.mark.parametrize("share", [0.03, 0.08])
async def test_a_process_gets_its_share_and_no_more(greedy: int, share: float) -> None:
    quota = CpuQuota(
        share, lambda: greedy, lambda: signalled(greedy, signal.SIGSTOP), lambda: signalled(greedy, signal.SIGCONT)
    )
    quota.start()
    await asyncio.sleep(0)  # it counts from its first look
    began, used = time.monotonic_ns(), cpu_time_ns(greedy)
    await asyncio.sleep(1.5)
    # What it takes while the quota's own process stands still, it pays back afterwards.
    await eventually(
        lambda: (cpu_time_ns(greedy) - used) / (time.monotonic_ns() - began) < share * 1.5 + 0.02,
        "it has had no more than its share, all in all",
    )
    await quota.end()
    for _ in range(20):
        assert psutil.Process(greedy).status() != psutil.STATUS_STOPPED, "it has what the machine gives it"
        await asyncio.sleep(0.02)


@pytest.fixture
def idle() -> Iterator[int]:
    process = subprocess.Popen([sys.executable, "-c", "import time; print(1, flush=True); time.sleep(60)"], stdout=-1)
    assert process.stdout is not None
    process.stdout.readline()
    yield process.pid
    process.kill()
    process.communicate()


async def test_an_idle_process_is_never_stopped(idle: int) -> None:
    stops: list[int] = []
    quota = CpuQuota(0.05, lambda: idle, lambda: stops.append(1), lambda: None)
    quota.start()
    await asyncio.sleep(0.5)
    await quota.end()
    assert stops == []


async def test_there_need_be_no_process() -> None:
    quota = CpuQuota(0.5, lambda: None, lambda: None, lambda: None)
    quota.start()
    await asyncio.sleep(0.05)
    await quota.end()
    with pytest.raises(OSError, match="Invalid argument"):
        cpu_time_ns(2**22 + 1)
