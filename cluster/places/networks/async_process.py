"""Wraps `subprocess.Popen` in the interface of an asyncio subprocess.

This is for processes that must be started by another thread, such as the one in a virtual host's network namespace,
and for those that a clock fault may trace: `Popen.poll` and Python 3.11's asyncio take a tracee's stop for its exit.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import subprocess
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from cluster.places.networks.namespace_syscalls import pidfd_open


class HostProcess:
    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self._process = process
        self.pid = process.pid

    @property
    def returncode(self) -> int | None:
        if self._process.returncode is None:
            with contextlib.suppress(ChildProcessError):
                change = os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
                if change is None or change.si_code == os.CLD_TRAPPED:
                    return None
        return self._process.poll()

    def kill(self) -> None:
        self._process.kill()

    async def wait(self) -> int:
        loop = asyncio.get_running_loop()
        while (code := self.returncode) is None:
            # Only this object reaps the process, so its pid cannot have been reused.
            ended, file = asyncio.Event(), pidfd_open(self.pid)
            loop.add_reader(file, ended.set)
            try:
                await ended.wait()
            finally:
                loop.remove_reader(file)
                os.close(file)
        return code


class PipedProcess(HostProcess):
    """A process whose stdin and stdout are connected to `writer` and `reader`."""

    def __init__(
        self, process: subprocess.Popen[bytes], reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        super().__init__(process)
        self.reader = reader
        self.writer = writer

    @staticmethod
    async def start(popen: Callable[..., Awaitable[subprocess.Popen[bytes]]], **options: Any) -> PipedProcess:
        """Start a process by calling `popen` with `options` and the connected stdin and stdout. Raises OSError."""
        ours, theirs = socket.socketpair()
        with theirs:
            try:
                process = await popen(stdin=theirs, stdout=theirs, **options)
            except BaseException:
                ours.close()
                raise
        return PipedProcess(process, *await asyncio.open_connection(sock=ours))


async def start_process(*argv: str, **options: Any) -> HostProcess | asyncio.subprocess.Process:
    """Start a node or a client on this machine. Raises OSError."""
    if not _has_pidfds():  # such a system is older than any that needs tracing
        return await asyncio.create_subprocess_exec(*argv, **options)
    return HostProcess(subprocess.Popen(argv, **options))  # noqa: ASYNC220 (asyncio blocks in the same call)


def _has_pidfds() -> bool:
    if sys.platform != "linux":
        return False
    try:
        os.close(pidfd_open(os.getpid()))
    except OSError:
        return False
    return True


async def start_piped_process(*argv: str, **options: Any) -> PipedProcess:
    """Start a `PipedProcess` directly on this machine. Raises OSError."""
    return await PipedProcess.start(partial(asyncio.to_thread, subprocess.Popen, argv), **options)
