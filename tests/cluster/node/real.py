"""A cluster of real processes, and the console script."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from cluster.node.client import Client, connect
from cluster.node.clock import ControlledClock
from tests.patience import PATIENCE_S
from tests.ports import free_ports

LOCKD = [sys.executable, "-m", "cluster.node"]

#: A clock at this rate takes five seconds of silence for the loss of a leader, instead of half of one.
SLOWLY = 0.1


class RealCluster:
    """Once several nodes are seen to have a leader, their time passes slowly, so that they keep it on a busy machine;
    as usual again when one is killed, or a leader is waited for."""

    def __init__(self, folder: Path, size: int, extra: Sequence[str] = (), secret: bytes | None = None) -> None:
        self.folder, self.extra, self.secret = folder, extra, secret
        self.ports = dict(zip((f"n{i}" for i in range(1, size + 1)), free_ports(size), strict=True))
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.clock = ControlledClock(folder / "clock")
        for node in self.ports:
            self.start(node)

    def argv(self, node: str) -> list[str]:
        peers = [f"--peer={other}=127.0.0.1:{port}" for other, port in self.ports.items() if other != node]
        listen = f"127.0.0.1:{self.ports[node]}"
        return [
            *LOCKD,
            "serve",
            "--id",
            node,
            "--listen",
            listen,
            "--data",
            str(self.folder / node),
            *peers,
            *(["--clock-file", str(self.folder / "clock")] if peers else []),
            *(self.extra or ["--insecure"]),
        ]

    def join(self, node: str) -> None:
        """Start one more node, which waits to be added."""
        [self.ports[node]] = free_ports(1)
        with (self.folder / f"{node}.log").open("ab") as log:
            self.processes[node] = subprocess.Popen([*self.argv(node), "--join"], stderr=log)

    def start(self, node: str) -> None:
        with (self.folder / f"{node}.log").open("ab") as log:
            self.processes[node] = subprocess.Popen(self.argv(node), stderr=log)

    def kill(self, node: str) -> None:
        self.processes[node].kill()
        self.processes[node].wait()
        self.clock.restore()

    def _stays(self, led: bool) -> bool:
        """Whether a leader was seen when time passed slowly already: before, an election may have been under way."""
        slow = self.clock.setting.rate == SLOWLY
        self.clock.shift(0, SLOWLY if led else 1.0)
        return led and slow

    async def client(self, node: str, timeout_s: float = PATIENCE_S) -> Client:
        async with asyncio.timeout(PATIENCE_S):
            while True:
                try:
                    return await connect("127.0.0.1", self.ports[node], timeout_s=timeout_s, secret=self.secret)
                except OSError:
                    await asyncio.sleep(0.02)

    async def serving(self, node: str) -> Client:
        """A client of `node`, once a linearizable read succeeds there."""
        client = await self.client(node)
        async with asyncio.timeout(PATIENCE_S):
            while not self._stays((await client.inspect("ready?")).type == "ok"):
                await asyncio.sleep(0.02)
        return client

    async def leader(self) -> str:
        async with asyncio.timeout(PATIENCE_S):
            while True:
                leading = []
                for node in self.ports:
                    if self.processes[node].poll() is None:
                        client = await self.client(node)
                        if (await client.status())["role"] == "leader":
                            leading.append(node)
                        await client.close()
                if self._stays(len(leading) == 1):
                    return leading[0]
                await asyncio.sleep(0.02)

    def close(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()
        self.clock.close()


def lockd(*arguments: str, node: int | None = None) -> subprocess.CompletedProcess[str]:
    environment = dict(os.environ) | ({"LOCKD_NODE": f"127.0.0.1:{node}"} if node else {})
    return subprocess.run([*LOCKD, *arguments], capture_output=True, text=True, env=environment, timeout=PATIENCE_S)
