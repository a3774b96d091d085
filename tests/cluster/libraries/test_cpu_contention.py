"""When a machine counts as too busy for the clients of a library."""

import asyncio
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from cluster.libraries import cpu_contention, polled_file
from cluster.libraries.runtime import subreaper
from tests.patience import PATIENCE_S


def told(*looks: dict[int, float]) -> list[float]:
    waits = cpu_contention.RunQueueSamples()
    return [waits.busy_s(place * cpu_contention.SAMPLE_INTERVAL_S, look) for place, look in enumerate(looks)]


def test_short_waits_add_up_within_a_second_only() -> None:
    assert not any(told(*({1: 0.1 * place, 2: 0.1 * place} for place in range(40))))
    assert told(*({1: 0.2 * place} for place in range(5))) == pytest.approx([0, 0, 0, 0.85, 0])


def test_a_long_wait_is_told_whole_and_once() -> None:
    assert told(*[{1: 0.0}] * 20, {1: 4.0}, {1: 4.0})[-3:] == [0, 4.25, 0]


def test_what_a_client_waited_while_it_started_does_not_count() -> None:
    assert not any(told({}, {1: 9.0}, {1: 9.0}, {}))


@pytest.mark.skipif(not Path("/proc/self/schedstat").exists(), reason="this kernel counts no waits")
def test_the_kernel_tells_of_processes_that_are_there() -> None:
    assert os.getpid() in cpu_contention.TreeWaits().seconds([1 << 23, os.getpid()])


async def test_a_testbed_that_stood_still_says_so() -> None:
    said: asyncio.Queue[float] = asyncio.Queue()
    watch = asyncio.create_task(cpu_contention.watch(list, said.put_nowait))
    await asyncio.sleep(0)
    time.sleep(0.8)  # noqa: ASYNC251
    try:
        assert await asyncio.wait_for(said.get(), PATIENCE_S) >= 0.8
    finally:
        watch.cancel()


def test_a_child_of_a_process_that_was_idle_is_sampled_too():
    trees, command = cpu_contention.TreeWaits(), ["sh", "-c", "echo; read line; sh -c 'echo $$; read line'; true"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as shell:
        shell.stdout.readline()
        assert [set(trees.seconds([shell.pid])) for _ in range(3)] == [{shell.pid}] * 3
        shell.stdin.write(b"\n")
        child = int(shell.stdout.readline())
        assert set(trees.seconds([shell.pid])) == {shell.pid, child}
    assert trees.seconds([shell.pid]) == {}


def test_a_child_of_another_thread_is_sampled_also_after_that_thread_has_gone_idle():
    trees = cpu_contention.TreeWaits()
    trees.seconds([os.getpid()])
    with ThreadPoolExecutor() as pool, pool.submit(subprocess.Popen, "cat", stdin=subprocess.PIPE).result() as child:
        assert all(child.pid in trees.seconds([os.getpid()]) for _ in range(3))
    assert child.pid not in trees.seconds([os.getpid()])


def test_a_daemon_that_an_idle_client_has_adopted_is_sampled():
    script = "(echo; read line; pid=$(sleep 60 >/dev/null & echo $!); echo $pid; read line); true"
    trees, command = cpu_contention.TreeWaits(), [sys.executable, "-I", subreaper.__file__, "sh", "-c", script]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as shell:
        shell.stdout.readline()
        trees.seconds([shell.pid])
        shell.stdin.write(b"\n")
        daemon = int(shell.stdout.readline())
        sampled = trees.seconds([shell.pid])
        os.kill(daemon, 9)
    assert daemon in sampled


def open_thread_files(pid: int) -> list[Path]:
    files = (Path(os.path.realpath(link)) for link in Path("/proc/self/fd").iterdir())
    return [file for file in files if file.is_relative_to(f"/proc/{pid}/task")]


@pytest.mark.parametrize(("share", "keeps"), [(1, True), (0, False)])
def test_files_stay_open_only_within_the_limit_and_while_their_process_lives(monkeypatch, share, keeps):
    monkeypatch.setattr(polled_file, "DESCRIPTORS_SHARE_MAX", share)
    trees = cpu_contention.TreeWaits()
    with subprocess.Popen("cat", stdin=subprocess.PIPE) as child:
        assert child.pid in trees.seconds([child.pid])
        assert bool(open_thread_files(child.pid)) is keeps
        trees.close()
        assert not open_thread_files(child.pid)
        trees.seconds([child.pid])
    trees.seconds([child.pid])
    assert not open_thread_files(child.pid)


def test_a_file_that_stays_open_shows_the_kernels_current_line(monkeypatch):
    monkeypatch.setattr(polled_file, "READ_BYTES", 3)
    file = polled_file.PolledFile("/proc/thread-self/schedstat")
    *_, slices_before = map(int, file.read().split())
    subprocess.run("true", check=True)
    _, _, slices = map(int, file.read().split())
    assert slices > slices_before
