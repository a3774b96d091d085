"""The process of one client, seen from the testbed: calls go in, answers come out, and it may be stopped at any moment.

A library may hang, crash, fork, print, or swallow signals. So every call has a limit, after which the process is
killed; what it prints goes to a log of bounded length; and whatever it has started ends with it, found by a mark in the
environment. The time that a process was made to stand still counts for no limit.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import socket
import time
import uuid
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import psutil

from cluster.errors import PlaceError
from cluster.libraries.adapter import Adapter
from cluster.places.base import ClockSetting, Process, ProcessState
from cluster.places.processes.node_log import NodeLog
from cluster.places.processes.node_process import NodeProcess
from cluster.places.processes.reaper import kill_marked
from cluster.systems.base import ENDED, Launch

DRIVER = Path(__file__).with_name("driver.py")
#: Importing a large library on a busy machine.
START_BUDGET_S = 60.0
#: How long after a client's end its conversation may stay open: what it forked may have that, and ends as well.
END_BUDGET_S = 2.0
#: A log that is longer is cut when a call is made.
LOG_BYTES_MAX = 16 * 1024 * 1024
#: The longest answer, in bytes: exceptions' words are cut to less.
ANSWER_BYTES_MAX = 1024 * 1024
#: In the environment of a client and of all that it starts.
CLIENT_VARIABLE = "FENCEPOST_CLIENT"


#: Called as `asyncio.create_subprocess_exec` is.
Spawn = Callable[..., Awaitable[Process]]


class ClientGoneError(Exception):
    """The process ended, or has to be killed, as a call took too long or its answer made no sense."""


class ClientProcess:
    """`name` is the client's, such as client-3, `folder` where its log is. `spawn` starts a program where the client is
    to run."""

    def __init__(self, name: str, folder: Path, spawn: Spawn = asyncio.create_subprocess_exec) -> None:
        self.name = name
        self._spawn = spawn
        self._log = NodeLog(folder / f"{name}.log")
        self._mark = uuid.uuid4().hex
        self._process: NodeProcess | None = None
        self._reader: asyncio.StreamReader | None = None
        self._writer: asyncio.StreamWriter | None = None
        self._watch: asyncio.Task[None] | None = None
        self._serial = 0
        self._limit: asyncio.Timeout | None = None
        self._left_s = 0.0
        self._stands = False
        #: By how much its wall clock was ahead of ours when it answered last.
        self.ahead_ns = 0
        #: Its adapter is made.
        self.opened = False
        #: It is of no more use, and has to be killed if it lives.
        self.doomed = False

    async def start(
        self, python: Path, adapter: Adapter, environment: dict[str, str], started: Callable[[psutil.Process], object]
    ) -> None:
        """Returns when the adapter's file is loaded. Raises PlaceError, also for an adapter that can't be loaded."""
        ours, theirs = socket.socketpair()
        try:
            self._process = NodeProcess(self.name, self._log, start=self._spawn, pass_fds=(theirs.fileno(),))
            what = [str(theirs.fileno()), str(adapter.root), str(adapter.file), adapter.module, adapter.class_name]
            launch = Launch([str(python), "-P", "-u", str(DRIVER), *what])
            await self._process.start(lambda: launch, {**environment, CLIENT_VARIABLE: self._mark}, started)
        except BaseException:
            ours.close()
            raise
        finally:
            theirs.close()
        self._reader, self._writer = await asyncio.open_connection(sock=ours, limit=ANSWER_BYTES_MAX)
        self._watch = asyncio.create_task(self._until_end(), name=f"end of {self.name}")
        try:
            loaded = await self._answer(0, START_BUDGET_S)
        except ClientGoneError as gone:
            raise PlaceError(f"{self.name} did not start: {gone}; {self.last_words()}") from gone
        if "raised" in loaded:
            raise PlaceError(f"{adapter.file} can't be loaded: {loaded['raised']}: {loaded['says']}")

    @property
    def usable(self) -> bool:
        return not self.doomed and self.state() is not ProcessState.DEAD

    @property
    def pid(self) -> int | None:
        return None if self._process is None else self._process.pid

    async def ask(self, limit_s: float, call: str, **more: Any) -> dict[str, Any]:
        """The driver's answer. Raises ClientGoneError, after which the process is `doomed`."""
        assert self._writer is not None
        self._serial += 1
        self._cut_log()
        self._writer.write(json.dumps({"id": self._serial, "call": call, **more}).encode() + b"\n")
        return await self._answer(self._serial, limit_s)

    async def _answer(self, serial: int, limit_s: float) -> dict[str, Any]:
        assert self._reader is not None
        try:
            async with asyncio.timeout(limit_s) as self._limit:
                if self._stands:
                    self._hold()
                while line := await self._reader.readline():
                    answer: dict[str, Any] = json.loads(line)
                    if answer.get("id") == serial:
                        self.ahead_ns = answer["time_ns"] - time.time_ns()
                        return answer
            why = ENDED
        except TimeoutError:
            why = f"no answer within {limit_s:g} s"
        except (OSError, ValueError) as problem:
            why = f"no answer, but {problem}"
        finally:
            self._limit = None
        self.doomed = True
        raise ClientGoneError(why)

    async def _until_end(self) -> None:
        """See that the conversation ends with the process, whoever else has its socket."""
        assert self._process is not None
        assert self._reader is not None
        while not await self._process.ended(3600):
            pass
        await asyncio.to_thread(kill_marked, CLIENT_VARIABLE, self._mark)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(END_BUDGET_S):
                while not self._reader.at_eof():
                    await asyncio.sleep(0.01)
        self._reader.feed_eof()

    # ---- faults

    def stand_still(self) -> None:
        """SIGSTOP, at once, to all threads and to what the library has started."""
        if self._process is not None:
            self._stands = True
            self._process.signal(signal.SIGSTOP)
            self._hold()

    def go_on(self) -> None:
        if self._process is not None and self._stands:
            self._stands = False
            self._process.signal(signal.SIGCONT)
            if self._limit is not None and self._limit.when() is None:
                self._limit.reschedule(asyncio.get_running_loop().time() + self._left_s)

    def _hold(self) -> None:
        """Stop the clock of the call that is open."""
        if self._limit is not None and (when := self._limit.when()) is not None:
            self._left_s = when - asyncio.get_running_loop().time()
            self._limit.reschedule(None)

    def state(self) -> ProcessState:
        return ProcessState.DEAD if self._process is None else self._process.state()

    async def turn_clock(self, setting: ClockSetting) -> None:
        """Its wall clock. Raises PlaceError."""
        if self._process is None:
            raise PlaceError(f"{self.name} has no process")
        await self._process.turn_wall_clock(setting)

    async def reset_clock(self) -> None:
        if self._process is not None:
            await self._process.true_wall_clock()

    async def kill(self) -> None:
        """SIGKILL, to it and to all that it has started."""
        self.doomed = True
        if self._process is None:
            return
        self._stands = False
        await self._process.kill()
        if self._watch is not None and self._watch is not asyncio.current_task():
            await asyncio.wait({self._watch})
        if self._writer is not None:
            self._writer.close()

    def last_words(self) -> str:
        return self._log.tail()

    def _cut_log(self) -> None:
        with contextlib.suppress(OSError):
            if self._log.path.stat().st_size > LOG_BYTES_MAX:
                os.truncate(self._log.path, LOG_BYTES_MAX // 2)
