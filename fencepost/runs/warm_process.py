"""Forks child processes from one that has already imported their code.

The caller cannot fork itself, because it has threads and an event loop. The fork server of `multiprocessing` would run
a user's main script again, and would outlive the test.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import os
import signal
import socket
import subprocess
from collections.abc import AsyncIterator, Callable
from functools import partial
from pathlib import Path

from cluster import places
from cluster.concurrency import uncancellable
from cluster.errors import PlaceError
from cluster.libraries import client_network
from cluster.libraries.fork_launcher import ForkedProcess
from cluster.places.agents.probe_connections import Streams
from cluster.registry import UnknownNameError
from cluster.venvs import InstallError
from fencepost.runs import child_process
from fencepost.scenario import Scenario, adapters


class WarmProcess:
    """Forks children that call `work`, a module's function, with a socket to this process."""

    def __init__(self, work: Callable[[socket.socket], object]) -> None:
        self._work = work
        self._server: tuple[asyncio.subprocess.Process, socket.socket] | None = None
        self._starting = asyncio.Lock()

    @contextlib.asynccontextmanager
    async def child(self, scenario: Scenario, log: Path) -> AsyncIterator[Streams]:
        """Fork a child whose errors go to `log`. At the end, close its socket and wait for it. Raises PlaceError."""
        ours, theirs = socket.socketpair()
        reader, writer = await asyncio.open_connection(sock=ours)
        process = None
        try:
            with theirs, log.open("ab") as errors:
                control = await self._control(scenario, errors.fileno())
                with contextlib.suppress(ConnectionError):
                    socket.send_fds(control, [b"\n"], [theirs.fileno(), errors.fileno()])
            if not (pid := await reader.readline()):
                raise PlaceError(f"a worker process did not start; see {log}")
            process = ForkedProcess(int(pid))
            yield reader, writer
        finally:
            writer.transport.abort()
            if process is not None:
                # Until it has cleaned up, its directories must not be deleted: some are mount points.
                await uncancellable(process.wait())

    async def _control(self, scenario: Scenario, errors: int) -> socket.socket:
        """Return the socket of the warm process, after starting that unless it runs."""
        async with self._starting:
            if self._server is None or self._server[0].returncode is not None:
                await self.aclose()
                ours, theirs = socket.socketpair()
                with theirs:
                    serve = partial(_serve, theirs.fileno(), self._work, places.prepared(scenario.deployment))
                    process = await asyncio.create_subprocess_exec(
                        *child_process.COMMAND,
                        stdin=subprocess.PIPE,
                        stdout=subprocess.DEVNULL,
                        stderr=errors,
                        pass_fds=(theirs.fileno(),),
                        start_new_session=True,
                    )
                assert process.stdin is not None
                process.stdin.write(child_process.request(scenario, serve))
                process.stdin.close()
                self._server = process, ours
            return self._server[1]

    async def aclose(self) -> None:
        if self._server is not None:
            process, control = self._server
            control.close()
            await process.wait()


def _serve(descriptor: int, work: Callable[[socket.socket], object], prepared: object, scenario: Scenario) -> None:
    places.preload(scenario.place, prepared)
    if scenario.deployment is not None:
        client_network.unsupported()
    if scenario.library is not None:
        with contextlib.suppress(InstallError, UnknownNameError):  # a child reports it
            adapters.environment(scenario, lambda _: None)
    gc.freeze()  # a collection would copy every page into each child
    signal.signal(signal.SIGCHLD, _reap)
    with socket.socket(fileno=descriptor) as control:
        while (received := socket.recv_fds(control, 1, 2)[1]) and os.fork():
            for one in received:
                os.close(one)
    if received:
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os.setsid()
        os.dup2(received[1], 2)
        os.close(received[1])
        with socket.socket(fileno=received[0]) as channel, contextlib.suppress(BrokenPipeError):
            channel.set_inheritable(False)
            channel.sendall(b"%d\n" % os.getpid())
            work(channel)


def _reap(*_: object) -> None:
    """Wait for the children that have exited. Ignoring the signal instead would hide their CPU time from `time`."""
    with contextlib.suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
