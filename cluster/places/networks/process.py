"""A process on a host, for the event loop: what asyncio's own have, for one that a thread of the host has started."""

from __future__ import annotations

import asyncio
import os
import socket
import subprocess
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from cluster.places.networks.namespaces import pidfd_open


class HostProcess:
    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self._process = process
        self.pid = process.pid

    @property
    def returncode(self) -> int | None:
        return self._process.poll()

    async def wait(self) -> int:
        loop = asyncio.get_running_loop()
        while (code := self._process.poll()) is None:
            # Nobody else waits for the process, so the number is still its own.
            ended, file = asyncio.Event(), pidfd_open(self.pid)
            loop.add_reader(file, ended.set)
            try:
                await ended.wait()
            finally:
                loop.remove_reader(file)
                os.close(file)
        return code


class TalkingProcess(HostProcess):
    """`writer` and `reader` are its standard input and output."""

    def __init__(
        self, process: subprocess.Popen[bytes], reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        super().__init__(process)
        self.reader = reader
        self.writer = writer

    @staticmethod
    async def start(popen: Callable[..., Awaitable[subprocess.Popen[bytes]]], **options: Any) -> TalkingProcess:
        """`popen` starts it with these options, and those for its input and output. Raises OSError."""
        ours, theirs = socket.socketpair()
        with theirs:
            try:
                process = await popen(stdin=theirs, stdout=theirs, **options)
            except BaseException:
                ours.close()
                raise
        return TalkingProcess(process, *await asyncio.open_connection(sock=ours))


async def talking_process(*argv: str, **options: Any) -> TalkingProcess:
    """One on this machine. Raises OSError."""
    return await TalkingProcess.start(partial(asyncio.to_thread, subprocess.Popen, argv), **options)
