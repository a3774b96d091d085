"""Starts clients cheaply when many short runs share one event loop: one reaper, and a fork server per adapter.

Forked clients share whatever the library computed at import time. If that includes an owner ID, they may violate mutual
exclusion where separately started processes would not, so confirm a violation with `fork=False`.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import socket
import subprocess
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from contextvars import ContextVar
from typing import Any

from cluster.libraries.client_process import CLIENT_VARIABLE, START_BUDGET_S
from cluster.places.base import Process
from cluster.places.networks.async_process import start_process
from cluster.places.networks.namespace_syscalls import pidfd_open
from cluster.places.processes import reaper
from cluster.venvs import Environment

#: So many requests fit into the buffer of a fork server's socket.
FORKS_MAX = 16

current: ContextVar[Launcher | None] = ContextVar("launcher", default=None)


@contextlib.asynccontextmanager
async def shared_launcher(*, fork: bool = True, trace: bool = False, cover: bool = False) -> AsyncIterator[None]:
    """Make all `LibraryClients` created inside the block share one launcher. Raises OSError.

    With `trace`, Python clients record which lines of the lock's code they run, and when (`runtime.line_trace`). With
    `cover`, they record each line once (`runtime.line_coverage`), also in nested blocks.
    """
    launcher = Launcher(fork=fork, trace=trace, cover=cover)
    async with contextlib.AsyncExitStack() as stack:
        if (outer := current.get()) is not None and not fork:  # it has no fork servers to end
            launcher.reaper = outer.reaper
        else:
            await launcher.reaper.start()
            stack.push_async_callback(launcher.close)
            stack.callback(reaper.shared.reset, reaper.shared.set(launcher.reaper))
        stack.callback(current.reset, current.set(launcher))
        yield


class Launcher:
    def __init__(self, *, fork: bool, trace: bool = False, cover: bool = False) -> None:
        self.traces = trace
        #: The libraries' environments. Building one again would hash its sources, and pick up edits during a test.
        self.installed: dict[object, Environment] = {} if (outer := current.get()) is None else outer.installed
        self.covers: bool = cover or (outer is not None and outer.covers)
        #: Whether the next client records its imports too. They are the same in every client.
        self.covers_imports = cover
        self.reaper = reaper.Reaper()
        self.forks = fork and sys.platform == "linux"  # forked clients are awaited through a pidfd
        self._controls: dict[tuple[str, ...], socket.socket | None] = {}
        self._servers: list[asyncio.subprocess.Process] = []
        self._lock = asyncio.Lock()
        self._forking = asyncio.Semaphore(FORKS_MAX)
        self._environments: dict[socket.socket, Mapping[str, str]] = {}

    async def spawn(self, *argv: str, **options: Any) -> Process:
        """Start a Python driver as `asyncio.create_subprocess_exec` would, by forking if that is safe."""
        (channel,) = options["pass_fds"]
        position = argv.index(str(channel))
        before, after = argv[:position], argv[position + 1 :]
        async with self._lock:
            if before + after not in self._controls:
                self._controls[before + after] = await self._start_server(before, after, options["env"])
        if (control := self._controls[before + after]) is None:
            return await start_process(*argv, **options)
        changes = dict(options["env"].items() - self._environments[control].items())
        async with self._forking:
            ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
            ours.setblocking(False)
            with ours:
                with theirs:
                    descriptors = channel, options["stdout"].fileno(), theirs.fileno()
                    socket.send_fds(control, [json.dumps(changes).encode()], descriptors)
                if not (pid := await _receive(ours)).isdigit():
                    raise OSError("the fork server does not answer")
                return ForkedProcess(int(pid), ours.dup())

    async def _start_server(
        self, before: Sequence[str], after: Sequence[str], environment: Mapping[str, str]
    ) -> socket.socket | None:
        """Start a fork server and return its control socket, or None if it exits instead of becoming ready.

        Clients are then started without forking, and report any import error themselves.
        """
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        ours.setblocking(False)
        self._environments[ours] = {**environment, CLIENT_VARIABLE: ""}
        with theirs:
            server = await asyncio.create_subprocess_exec(
                *(*before, str(theirs.fileno()), *after),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                env=self._environments[ours],
                pass_fds=(theirs.fileno(),),
                start_new_session=True,
            )
        self._servers.append(server)
        if await _receive(ours):
            return ours
        ours.close()
        return None

    async def close(self) -> None:
        for control in filter(None, self._controls.values()):
            control.close()
        await self.reaper.stop()  # the servers carry its mark
        for server in self._servers:
            await server.wait()


async def _receive(control: socket.socket) -> bytes:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(START_BUDGET_S):
            return await asyncio.get_running_loop().sock_recv(control, 64)
    return b""


class ForkedProcess:
    """A child of a fork server. Its `returncode` becomes 1 unless the server sends its wait status on `reply`."""

    def __init__(self, pid: int, reply: socket.socket) -> None:
        self._reply = reply
        self.pid = pid
        self.returncode: int | None = None
        self._exited = asyncio.Event()
        self._pidfd = pidfd_open(pid)
        asyncio.get_running_loop().add_reader(self._pidfd, self._on_exit)

    def _on_exit(self) -> None:
        asyncio.get_running_loop().remove_reader(self._pidfd)
        os.close(self._pidfd)
        asyncio.get_running_loop().add_reader(self._reply, self._on_status)

    def _on_status(self) -> None:
        asyncio.get_running_loop().remove_reader(self._reply)
        with self._reply:
            status = self._reply.recv(64).removeprefix(b"status ")
        self.returncode = os.waitstatus_to_exitcode(int(status)) if status else 1
        self._exited.set()

    async def wait(self) -> int:
        await self._exited.wait()
        assert self.returncode is not None
        return self.returncode
