"""Whatever ends the harness, no node outlives it."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from cluster.libraries.fork_launcher import shared_launcher
from cluster.places.networks import privileges
from cluster.places.networks.selection import NAMESPACES, PROXIES
from cluster.places.processes import reaper
from cluster.reaping import MARK_VARIABLE
from tests.patience import PATIENCE_S, until
from tests.sampling import first_quick

#: A harness: three nodes, one of them paused, one with a child in a session of its own. Then it waits to be killed, or
#: told to fail.
HARNESS = """
import asyncio, sys
from pathlib import Path
from cluster.places.local import LocalPlace
from cluster.places.processes import reaper
from cluster.systems.base import Launch
from tests.cluster.standin import Standin

class Parent(Standin):
    def launch(self, node):
        launch = super().launch(node)
        if node.id != "n3":
            return launch
        return Launch(["/bin/sh", "-c", 'setsid sleep 300 & exec "$@"', "sh", *launch.argv])

async def main():
    if sys.argv[2:]:
        reaper.shared.set(reaper.Reaper())
        await reaper.shared.get().start()
    place = LocalPlace(Parent(), ("n1", "n2", "n3"), Path("."), network=sys.argv[1])
    await place.start()
    for node in place.nodes:
        while not await place.system.ready(place.address(node), 1):
            await asyncio.sleep(0.02)
    await place.pause_node("n2")
    print(*(entry.process.pid for entry in place._nodes.values()), flush=True)
    await asyncio.to_thread(sys.stdin.readline)
    raise RuntimeError("a fault of the harness")

asyncio.run(main())
"""

REPOSITORY = Path(__file__).parents[4]


NETWORKS = pytest.mark.parametrize(
    "network",
    [
        PROXIES,
        pytest.param(
            NAMESPACES, marks=pytest.mark.skipif(not privileges.held(), reason="needs root; runs have it without")
        ),
    ],
)


@contextlib.contextmanager
def _harness(folder: Path, network: str, *more: str) -> Iterator[tuple[subprocess.Popen[str], list[psutil.Process]]]:
    """With all that it has started: the nodes, a node's child, and what sees to their end."""
    harness = subprocess.Popen(
        [sys.executable, "-c", HARNESS, network, *more],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(REPOSITORY)},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
        start_new_session=True,
    )
    try:
        assert harness.stdout is not None
        nodes = [psutil.Process(int(pid)) for pid in harness.stdout.readline().split()]
        assert len(nodes) == 3
        assert nodes[1].status() == psutil.STATUS_STOPPED
        until(lambda: [child.name() for child in nodes[2].children()] == ["sleep"], "the child of n3 runs")
        started = psutil.Process(harness.pid).children(recursive=True)
        assert len(started) > 4
        assert {*nodes, *nodes[2].children()} < set(started)
        assert all(map(_alive, started))
        yield harness, started
    finally:
        harness.kill()
        harness.communicate()


def _alive(process: psutil.Process) -> bool:
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def _until_gone(processes: list[psutil.Process]) -> None:
    until(lambda: not any(map(_alive, processes)), "every process is gone")


@pytest.mark.live
@NETWORKS
@pytest.mark.parametrize("way", first_quick(["process", "group"], 1))
def test_killing_the_harness_ends_its_nodes(tmp_path: Path, way: str, network: str) -> None:
    with _harness(tmp_path, network) as (harness, started):
        if way == "process":
            harness.kill()
        else:
            os.killpg(harness.pid, signal.SIGKILL)
        _until_gone(started)


@pytest.mark.live
@pytest.mark.slow
@NETWORKS
def test_a_harness_that_ends_without_closing_leaves_nothing(tmp_path: Path, network: str) -> None:
    with _harness(tmp_path, network) as (harness, started):
        harness.communicate("\n", timeout=PATIENCE_S)
        assert harness.returncode == 1
        _until_gone(started)


@pytest.mark.live
@pytest.mark.slow
def test_a_shared_reaper_ends_the_nodes_of_a_killed_harness(tmp_path):
    with _harness(tmp_path, PROXIES, "shared") as (harness, started):
        assert sum("cluster.reaping" in one.cmdline() for one in started) == 1
        harness.kill()
        _until_gone(started)


async def test_a_user_of_a_shared_reaper_ends_only_its_own_processes():
    async with asyncio.timeout(PATIENCE_S):
        async with shared_launcher():
            users = reaper.Reaper(), reaper.Reaper()
            own, other = [
                await asyncio.create_subprocess_exec("/bin/sleep", "300", env={MARK_VARIABLE: one.mark})
                for one in users
            ]
            await users[0].stop()
            assert await own.wait() == -signal.SIGKILL
            assert _alive(psutil.Process(other.pid))
        assert await other.wait() == -signal.SIGKILL
