"""Children are forks of one process, and are independent of it and of each other."""

import asyncio
import contextlib
import os
import sys
from pathlib import Path

import psutil
import pytest

from cluster.errors import PlaceError
from fencepost import scenario as scenarios
from fencepost.runs import child_process
from fencepost.runs.warm_process import WarmProcess

ROOT = Path(__file__).parents[3]
SCENARIO = ROOT / "workloads" / "scenarios" / "mutex-kills.yaml"


def report_parent(channel):
    channel.sendall(b"%d\n" % os.getppid())
    print(channel.makefile().read(), file=sys.stderr)


async def test_children_share_a_parent_and_have_finished_when_their_block_ends(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    scenario, parents = scenarios.load(SCENARIO), set()
    async with contextlib.aclosing(WarmProcess(report_parent)) as warm:
        async with warm.child(scenario, tmp_path / "a") as (reader, writer):
            parents.add(int(await reader.readline()))
            async with warm.child(scenario, tmp_path / "b") as (other_reader, other_writer):
                parents.add(int(await other_reader.readline()))
                other_writer.write(b"second")
            assert (tmp_path / "b").read_text() == "second\n"
            writer.write(b"first")
        assert (tmp_path / "a").read_text() == "first\n"
    (parent,) = parents
    assert not psutil.pid_exists(parent)


@pytest.mark.slow
async def test_a_deadline_does_not_abandon_a_child_that_is_cleaning_up(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    loop = asyncio.get_running_loop()
    async with contextlib.aclosing(WarmProcess(report_parent)) as warm:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(None) as deadline, warm.child(scenarios.load(SCENARIO), tmp_path / "a") as ends:
                (child,) = psutil.Process(int(await ends[0].readline())).children()
                child.suspend()
                loop.call_later(0.2, child.resume)
                deadline.reschedule(loop.time())
        assert deadline.expired()
        assert (tmp_path / "a").read_text() == "\n"


async def test_a_parent_that_cannot_start_is_an_error_and_not_a_hang(tmp_path, monkeypatch):
    monkeypatch.setattr(child_process, "COMMAND", ("false",))
    async with contextlib.aclosing(WarmProcess(report_parent)) as warm:
        with pytest.raises(PlaceError):
            async with warm.child(scenarios.load(SCENARIO), tmp_path / "log"):
                pass
