"""Starts the process of `cluster.reaping`, which kills the nodes if the harness dies, and registers them with it."""

from __future__ import annotations

import asyncio
import contextlib
import os
import subprocess
import sys
import uuid
from contextvars import ContextVar
from pathlib import Path

import psutil

from cluster.process_identity import start_of
from cluster.reaping import DONE, kill_all

#: Starting an interpreter takes 0.1 s here; on a loaded machine more.
START_BUDGET_S = 20.0
STOP_BUDGET_S = 5.0

#: A running reaper that outlasts those that are created meanwhile. They need no process of their own.
shared: ContextVar[Reaper | None] = ContextVar("reaper", default=None)


class Reaper:
    """Starts the reaper process and registers processes with it."""

    def __init__(self, *clean_up: str) -> None:
        """`clean_up` is a module whose `main` the reaper also calls after a crash, followed by its arguments."""
        self._outer = None if clean_up else shared.get()
        self.mark: str = (self._outer.mark if self._outer else "") + uuid.uuid4().hex
        self._starts: dict[int, str] = {}
        self._command = ["cluster.reaping", self.mark, *clean_up]
        self._process: subprocess.Popen[bytes] | None = None

    async def start(self) -> None:
        """Start the reaper and wait until it is ready. Raises OSError."""
        if self._outer is not None:
            return
        argv = [sys.executable, "-P", "-m", *self._command]
        root = str(Path(__file__).parents[3])  # where `cluster` is imported from, installed or not
        path = os.pathsep.join(filter(None, [root, os.environ.get("PYTHONPATH")]))
        self._process = subprocess.Popen(  # noqa: ASYNC220 (a fork; asyncio's own pipes would be closed with the loop)
            argv,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            env={**os.environ, "PYTHONPATH": path},
            start_new_session=True,
        )
        assert self._process.stdout is not None
        try:
            line = await asyncio.wait_for(asyncio.to_thread(self._process.stdout.readline), START_BUDGET_S)
        except TimeoutError:
            line = b""
        if line.strip() != b"ready":
            self._process.kill()
            raise OSError(f"{' '.join(argv)} did not start within {START_BUDGET_S:g}s")

    def watch(self, process: psutil.Process) -> None:
        """Have `process` killed if the harness dies."""
        if self._outer is not None:
            self._starts[process.pid] = start_of(process.pid)
            self._outer.watch(process)
            return
        assert self._process is not None
        assert self._process.stdin is not None
        self._process.stdin.write(f"{process.pid} {start_of(process.pid)}\n".encode())
        self._process.stdin.flush()

    async def stop(self) -> None:
        """Stop the reaper, which first kills any watched process that is still alive."""
        if self._outer is not None:
            await asyncio.to_thread(kill_all, self._starts, self.mark)
        if self._process is None:
            return
        process, self._process = self._process, None
        assert process.stdin is not None
        assert process.stdout is not None
        with contextlib.suppress(OSError):
            process.stdin.write(f"{DONE}\n".encode())
            process.stdin.close()
        try:
            await asyncio.to_thread(process.wait, STOP_BUDGET_S)
        except subprocess.TimeoutExpired:
            process.kill()
            await asyncio.to_thread(process.wait)
        process.stdout.close()
