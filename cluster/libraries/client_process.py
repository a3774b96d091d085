"""One client's process, whether a Python adapter or a program, as the harness sees it.

A client may hang, crash, fork, flood its output or ignore signals. Every call therefore has a time limit, the log has a
size limit, and signals go to the whole process tree. Time spent paused does not count towards a call's limit.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import socket
import uuid
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import psutil

from checker.error_reasons import ENDED, NO_ANSWER, Reason
from cluster.errors import PlaceError
from cluster.libraries import process_tree
from cluster.libraries.file_recorder import FileRecorder
from cluster.libraries.message_formats import ClientProtocol, ProtocolError
from cluster.libraries.runtime import stack_dumps
from cluster.libraries.runtime.call_dispatch import Message
from cluster.places.base import ClockSetting, Process, ProcessState
from cluster.places.processes.node_log import NodeLog
from cluster.places.processes.node_process import NodeProcess
from cluster.reaping import kill_marked
from cluster.redaction import StreamRedactor
from cluster.systems.base import Launch
from cluster.ticks import TICK_S, each_tick

#: Enough to import a large library on a busy machine.
START_BUDGET_S = 60.0
#: For exit hooks. A thread of the library may keep the process alive for good.
EXIT_BUDGET_S = 2.0
#: For the stacks of a call that hangs, and between two looks for them.
DUMP_BUDGET_S, DUMP_POLL_S = 0.5, 0.01
READ_BYTES = 64 * 1024
#: A program that owes an answer but reads its input for this long has not flushed. If it has other threads they may
#: still be working, so that is only concluded for `ready`, and later.
UNFLUSHED_S, UNFLUSHED_WITH_THREADS_S = 1.0, 5.0
#: Marks a client's descendants, which can no longer be found through its process tree once it has crashed.
CLIENT_VARIABLE = "FENCEPOST_CLIENT"
#: In a command line, stands for the descriptor of the client's socket.
CHANNEL = "\0channel"

#: Called like `asyncio.create_subprocess_exec`.
Spawn = Callable[..., Awaitable[Process]]


class ClientGoneError(Exception):
    """The process has exited, or must be killed because a call took too long."""

    def __init__(self, message: str, reason: Reason = Reason.OTHER) -> None:
        super().__init__(message)
        self.reason = reason


@dataclass(slots=True)
class _OpenCall:
    #: Resolves to None if the connection fails.
    answer: asyncio.Future[Message | None]
    limit_s: float
    remaining_s: float
    #: None while the process is paused.
    timer: asyncio.TimerHandle | None = None
    reading_s: float = 0.0


class ClientProcess:
    """One client's process. `name` is the client's name, such as client-3. Its log is written to `folder`."""

    def __init__(
        self,
        name: str,
        folder: Path,
        protocol: ClientProtocol,
        spawn: Spawn,
        on_output: Callable[[bytes], object] | None = None,
    ) -> None:
        self.name = name
        self._protocol = protocol
        self._spawn = spawn
        self._log = NodeLog(folder / f"{name}.log", on_write=on_output)
        self._redactor = StreamRedactor()  # for a program's standard output
        self._mark = uuid.uuid4().hex
        self._process: NodeProcess | None = None
        self._input = self._output = -1
        self._supervisor: asyncio.Task[None] | None = None
        self._serial = 0
        self._calls: dict[int, _OpenCall] = {}
        self._failure: Exception | None = None
        self._paused = self._killed = False
        #: Whether it was told to exit.
        self.exiting = False
        #: Whether it executes other programs to acquire a lock. Those start with the true time.
        self.starts_programs = False
        #: So many more acquires are watched to find that out. The first alone may include one-time setup.
        self.acquires_to_watch = 2
        #: Whether it is ready for calls.
        self.opened = False
        #: Whether it is unusable, and must be killed if it is still alive.
        self.doomed = False
        #: Called with the number of a grant that the client reports as lost.
        self.on_lost: Callable[[int], object] = lambda _: None
        #: Called with each call and line that blocks its event loop.
        self.on_blocked: Callable[[str], object] = lambda _: None
        #: Called with its exit status and last output if it ends by itself after it was ready.
        self.on_exit: Callable[[str], object] = lambda _: None
        self.files: FileRecorder | None = None

    async def start(
        self,
        argv: Sequence[str],
        environment: Mapping[str, str],
        started: Callable[[psutil.Process], object],
        cwd: Path | None = None,
    ) -> Message:
        """Start the process and return its first message. Raises PlaceError, ClientGoneError."""
        streams: dict[str, Any]
        if self._protocol.uses_stdio:  # pipes, because PHP applies its socket timeout to an idle standard input
            (stdin, self._input), (self._output, stdout) = os.pipe(), os.pipe()
            theirs, streams = [stdin, stdout], {"stdin": stdin, "stdout": stdout}
        else:
            self._input, channel = (end.detach() for end in socket.socketpair())
            self._output = os.dup(self._input)
            theirs, streams = [channel], {"pass_fds": (channel,)}
        os.set_blocking(self._input, False)
        os.set_blocking(self._output, False)

        def spawn(*command: str, **options: Any) -> Awaitable[Process]:
            return self._spawn(*command, **{**options, **streams, "cwd": cwd})

        launch = Launch([str(theirs[0]) if word == CHANNEL else word for word in argv])
        self._process = NodeProcess(self.name, self._log, start=spawn)
        try:
            await self._process.start(lambda: launch, {**environment, CLIENT_VARIABLE: self._mark}, started)
        finally:
            for descriptor in theirs:
                os.close(descriptor)
        asyncio.get_running_loop().add_reader(self._output, self._read)
        self._supervisor = asyncio.create_task(self._supervise(self._process), name=f"supervisor of {self.name}")
        return await self._answer(0, START_BUDGET_S)

    @property
    def usable(self) -> bool:
        return not self.doomed and self._live_pid() is not None

    @property
    def pid(self) -> int | None:
        return None if self._process is None else self._process.pid

    def pids(self) -> list[int]:
        """Return the PIDs of the process and its descendants."""
        return [] if (pid := self._live_pid()) is None else process_tree.members(pid)

    def _live_pid(self) -> int | None:
        return None if self._process is None else self._process.live_pid

    def log_tail(self) -> str:
        return self._log.tail()

    async def hung_stack(self) -> list[tuple[str, int, str]]:
        """Return the frames of a Python adapter's open call, innermost first; none if it does not report them."""
        if self._protocol.uses_stdio or self._paused or (pid := self._live_pid()) is None:
            return []
        _, offset = self._log.read(-1)
        process_tree.send([pid], getattr(signal, stack_dumps.SIGNAL_NAME))
        dump = b""
        for _ in range(round(DUMP_BUDGET_S / DUMP_POLL_S)):
            await asyncio.sleep(DUMP_POLL_S)
            more, offset = self._log.read(offset)
            dump += more
            if not more and (stack := stack_dumps.of_call(dump.decode(errors="replace"))):
                return stack
        return []

    # ---- calls

    async def ask(self, limit_s: float, call: str, **arguments: Any) -> Message:
        """Send a call and return its answer.

        Raises ClientGoneError or ProtocolError, after which the process is unusable and must be killed.
        """
        if call != "acquire" or not self.acquires_to_watch or "child" in arguments:
            return await self._ask(limit_s, call, arguments)
        self.acquires_to_watch -= 1
        before = process_tree.child_activity(self.pids())
        answer = await self._ask(limit_s, call, arguments)
        # A fork without exec inherits a shifted clock.
        self.starts_programs = not answer.get("forks") and process_tree.child_activity(self.pids()) != before
        return answer

    async def _ask(self, limit_s: float, call: str, arguments: Mapping[str, Any]) -> Message:
        self._serial += 1
        if self._failure is None:
            encoded = self._protocol.encode({"id": self._serial, "call": call, **arguments})
            if not isinstance(encoded, bytes):
                return encoded
            self._write(encoded)
        return await self._answer(self._serial, limit_s)

    def cancel(self) -> None:
        """Cancel the open calls of an asynchronous adapter now."""
        self._tell({"call": "cancel"})

    def _proceed(self, operation: int, error: int) -> None:
        self._tell({"call": "proceed", "operation": operation, "error": error})

    def _tell(self, message: Message) -> None:
        if isinstance(encoded := self._protocol.encode(message), bytes):
            self._write(encoded)

    def _write(self, data: bytes) -> None:
        # A thread has at most one open call, so the buffer cannot fill. The supervisor reports a dead process.
        with contextlib.suppress(OSError):
            os.write(self._input, data)

    async def _answer(self, serial: int, limit_s: float) -> Message:
        call = self._calls[serial] = _OpenCall(asyncio.get_running_loop().create_future(), limit_s, limit_s)
        if not self._paused:
            self._start_timer(call)
        try:
            if self._failure is None and (answer := await call.answer) is not None:
                return answer
        finally:
            if call.timer is not None:
                call.timer.cancel()
            del self._calls[serial]
        self.doomed = True
        assert self._failure is not None
        raise self._failure

    def _start_timer(self, call: _OpenCall) -> None:
        call.timer = call.answer.get_loop().call_later(call.remaining_s, self._time_out, call)

    def _time_out(self, call: _OpenCall) -> None:
        if not call.answer.done():
            hint = "; it is reading its input: was the answer flushed?" if call.reading_s >= UNFLUSHED_S else ""
            self._fail(ClientGoneError(f"{NO_ANSWER}{call.limit_s:g} s{hint}", Reason.NO_ANSWER))

    def _read(self) -> None:
        try:
            if data := os.read(self._output, READ_BYTES):
                for message in self._protocol.decode(data, self._append_to_log):
                    self._deliver(message)
                return
        except BlockingIOError:
            return
        except ConnectionResetError:
            pass
        except ProtocolError as error:
            self._fail(ProtocolError(f"{self.name} {error}"))
        except (OSError, ValueError) as error:
            self._fail(ClientGoneError(f"unreadable answer: {error}"))
        asyncio.get_running_loop().remove_reader(self._output)

    def _deliver(self, message: Message) -> None:
        if self.files is not None and "operation" in message:
            self.files.report(message, partial(self._proceed, message["operation"]))
            return
        if "lost" in message:
            self.on_lost(message["lost"])
        elif "blocked" in message:
            self.on_blocked(message["blocked"])
        elif (call := self._calls.get(message["id"])) is not None and not call.answer.done():
            call.answer.set_result(message)

    def _fail(self, failure: Exception) -> None:
        """End all open and future calls with the first failure."""
        self._failure = self._failure or failure
        for call in self._calls.values():
            if not call.answer.done():
                call.answer.set_result(None)

    # ---- supervision

    async def _supervise(self, process: NodeProcess) -> None:
        assert process.pid is not None
        with each_tick(self._check):
            await process.ended(None)
        self._read()
        if self.opened and not (self._killed or self.exiting):
            self._log.finish(self._redactor.finish())
            self.on_exit(await process.account())
        self._fail(ClientGoneError(ENDED, Reason.ENDED))
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        if not self._killed:
            await asyncio.to_thread(kill_marked, CLIENT_VARIABLE, self._mark)
        self._close_streams()

    def _check(self) -> None:
        if self._protocol.uses_stdio and not self._paused and (pid := self._live_pid()) is not None:
            self._check_flushed(pid)

    def _check_flushed(self, pid: int) -> None:
        for serial, call in self._calls.items():
            reading = process_tree.reading_input(pid, os.fstat(self._input).st_ino)
            call.reading_s = call.reading_s + TICK_S if any(reading) else 0.0
            certain = all(reading) and call.reading_s >= UNFLUSHED_S
            if certain or (serial == 0 and call.reading_s >= UNFLUSHED_WITH_THREADS_S):
                owed = "`@fencepost ready`" if serial == 0 else "`@fencepost ANSWER` for the last call"
                advice = "print it on standard output, end it with a newline, and flush"
                self._fail(ProtocolError(f"{self.name} is waiting for input but has not sent {owed}: {advice}"))

    def _append_to_log(self, output: bytes) -> None:
        self._log.append(self._redactor.feed(output))

    def _close_streams(self) -> None:
        if self._output >= 0:
            asyncio.get_running_loop().remove_reader(self._output)
            os.close(self._input)
            os.close(self._output)
            self._input = self._output = -1
            self._log.finish(self._redactor.finish())
            self._log.drain()

    # ---- faults

    def pause(self) -> None:
        """Send SIGSTOP to the process tree without waiting. Calling it again catches processes forked meanwhile."""
        if (pid := self._live_pid()) is not None:
            self._paused = True
            process_tree.stop(pid)
            self._suspend_limits()

    def resume(self) -> None:
        if not self._paused:
            return
        self._paused = False
        process_tree.send(reversed(self.pids()), signal.SIGCONT)
        for call in self._calls.values():
            if call.timer is None:
                self._start_timer(call)

    def _suspend_limits(self) -> None:
        for call in self._calls.values():
            if call.timer is not None:
                call.remaining_s = call.timer.when() - asyncio.get_running_loop().time()
                call.timer.cancel()
                call.timer = None

    def state(self) -> ProcessState:
        """Return PAUSED only when no process of the tree is running."""
        if (pid := self.pid) is None or self._process is None or self._process.state() is ProcessState.DEAD:
            return ProcessState.DEAD
        return ProcessState.PAUSED if self._paused and not process_tree.running(pid) else ProcessState.RUNNING

    async def shift_clock(self, setting: ClockSetting) -> int:
        """Shift the tree's wall clock and return the offset in ns, read back from its memory. Raises PlaceError."""
        if self._process is None:
            raise PlaceError(f"the process of {self.name} is not running")
        await self._process.skew_wall_clock(setting)
        offset = await self._process.wall_clock_offset()
        assert offset is not None
        return offset.offset_ns

    async def reset_clock(self) -> None:
        if self._process is not None:
            await self._process.restore_wall_clock()

    async def exit(self, *, sigterm: bool) -> bool:
        """Let the program end by itself, and return whether it did in time. `kill` must follow."""
        if self._process is None or (pid := self._live_pid()) is None:
            return True
        self.exiting = True
        if sigterm:
            process_tree.send([pid], signal.SIGTERM)
        elif self._protocol.uses_stdio:
            with Path(os.devnull).open("wb") as null:  # noqa: ASYNC230 (it cannot block)
                os.dup2(null.fileno(), self._input, inheritable=False)  # ends its input, and keeps our descriptor
        else:
            self._tell({"call": "exit"})
        return await self._process.ended(EXIT_BUDGET_S)

    async def kill(self) -> None:
        """Kill the process tree. It is stopped first, so that no member can react to the death of another."""
        self.doomed, self._paused = True, False
        if self._process and (pid := self._live_pid()) is not None and self.state() is not ProcessState.DEAD:
            self._killed = True
            process_tree.send(reversed(process_tree.stop(pid)), signal.SIGKILL)
            await self._process.ended(TICK_S)  # then the next line has nothing left to look up and signal
        if self._process is not None:
            await self._process.kill()
        if self._supervisor is not None:
            await asyncio.wait({self._supervisor})
        self._close_streams()
