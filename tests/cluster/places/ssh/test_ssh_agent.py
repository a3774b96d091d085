"""The agent of a host, on this machine and without the rights of root."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import secrets
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from dataclasses import asdict
from pathlib import Path
from typing import Any

import psutil
import pytest

from cluster.places import host_maintenance_script
from cluster.places.base import ProcessState
from cluster.places.ssh import agent
from cluster.places.ssh.agent import HostAgent
from cluster.places.ssh.agent_config import AgentConfig
from tests.patience import PATIENCE_S, eventually
from tests.ports import free_ports

#: Not that of somebody else who tests on this machine.
RUN = secrets.token_hex(4)
NODE = [sys.executable, "-c", "import time; print('up', flush=True); time.sleep(600)"]


@pytest.fixture
def config(tmp_path: Path) -> AgentConfig:
    (tmp_path / "data").mkdir()
    return AgentConfig(
        "secret", RUN, "n1", str(tmp_path), os.getuid(), ("127.0.0.1", *free_ports(1)), (), ("clock",), (61_000, 62_000)
    )


async def ask(port: int, what: str, **about: Any) -> Any:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(json.dumps({"secret": "secret", "do": what, **about}).encode() + b"\n")
    answer = json.loads(await reader.readline())
    writer.close()
    return answer.get("ok", answer)


@pytest.fixture
async def port(config: AgentConfig) -> AsyncIterator[int]:
    listening = asyncio.get_running_loop().create_future()
    running = asyncio.create_task(HostAgent(config).run(listening.set_result))
    try:
        yield await listening
    finally:
        running.cancel()
        await asyncio.wait({running})


def node(run: str) -> list[psutil.Process]:
    found = []
    for pid in host_maintenance_script.processes().get(run, []):
        with contextlib.suppress(psutil.NoSuchProcess):  # it ended after it was listed
            found.append(psutil.Process(pid))
    return found


async def the_node() -> psutil.Process:
    """A start returns in the middle of `exec`, before the kernel shows the new program's environment."""
    await eventually(lambda: node(RUN), "the node bears the run")
    (process,) = node(RUN)
    return process


async def test_a_node_is_its_child_and_bears_the_run(port: int, config: AgentConfig) -> None:
    assert await ask(port, "state") == ProcessState.DEAD
    await ask(port, "start", argv=NODE, env={"COLOUR": "red"})
    process = await the_node()
    assert process.environ()["COLOUR"] == "red"
    assert process.cwd() == config.home
    assert await ask(port, "state") == ProcessState.RUNNING
    await ask(port, "kill")
    assert "n1 was terminated by SIGKILL" in await ask(port, "account")
    assert "error" in await ask(port, "block", seconds=1, lost=["192.0.2.1"])
    assert "error" in await ask(port, "sing")


async def test_a_port_is_held_until_it_is_let_go(port: int, config: AgentConfig) -> None:
    assert await ask(port, "hold") is True
    reader, writer = await asyncio.open_connection(*config.listen)
    assert await reader.read() == b""
    writer.close()
    others = {"held": config.listen, "free": ("127.0.0.1", *free_ports(1))}
    assert await ask(port, "reach", others=others) == ["free"]
    await ask(port, "release")
    with pytest.raises(ConnectionRefusedError):
        await asyncio.open_connection(*config.listen)


async def test_who_is_forgotten_ends_its_node(config: AgentConfig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent, "ORPHAN_POLL_S", 0.1)
    listening = asyncio.get_running_loop().create_future()
    running = asyncio.create_task(HostAgent(config).run(listening.set_result))
    await ask(await listening, "start", argv=NODE, env={})
    process = await the_node()
    monkeypatch.setattr(agent, "ORPHANED_AFTER_S", 0.5)
    await asyncio.wait_for(running, PATIENCE_S)
    assert not process.is_running() or process.status() == psutil.STATUS_ZOMBIE


@pytest.fixture
def started(config: AgentConfig) -> Iterator[tuple[subprocess.Popen[str], int]]:
    """An agent as a connection starts it: who starts it ends, and it goes on."""
    command = [sys.executable, "-P", "-m", "cluster.places.ssh.agent"]
    env = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[4]), host_maintenance_script.RUN_VARIABLE: RUN}
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=env)
    stdout, _ = process.communicate(json.dumps(asdict(config)) + "\n", timeout=PATIENCE_S)
    try:
        yield process, int(json.loads(stdout)["ok"])
    finally:
        host_maintenance_script.end(RUN)


async def test_it_goes_on_in_the_background_and_the_script_ends_it_with_its_node(
    started: tuple[subprocess.Popen[str], int], config: AgentConfig
) -> None:
    starter, port = started
    assert starter.returncode == 0
    # Without an environment, as programs are that write over theirs.
    await ask(port, "start", argv=["env", "-i", *NODE], env={})
    await eventually(lambda: len(node(RUN)) == 2, "agent and node are found")
    assert host_maintenance_script.end(RUN) == []
    assert node(RUN) == []
    assert "not filtering" in (Path(config.home) / "agent.log").read_text()


async def test_told_to_end_it_ends_its_node_first(started: tuple[subprocess.Popen[str], int]) -> None:
    _, port = started
    await ask(port, "start", argv=NODE, env={})
    (own,) = [process for process in node(RUN) if "cluster.places.ssh.agent" in process.cmdline()]
    own.send_signal(signal.SIGTERM)
    await eventually(lambda: not node(RUN), "both have ended")
