"""Controls a node's process on this machine: its life cycle, resource limits and wall clock.

The process leads its own process group, which receives all signals. A command such as `systemctl start` or `su` puts
the server out of their reach, so a fault counts only if the node's port shows that it has hit the server.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

import psutil

from cluster.address import Address
from cluster.concurrency import uncancellable
from cluster.errors import PlaceError
from cluster.places.base import ClockOffset, ClockSetting, Limits, Process, ProcessState, Usage
from cluster.places.processes import listeners
from cluster.places.processes.cpu_quota import CpuQuota, cpu_time_ns
from cluster.places.processes.faketime import FaketimeClock
from cluster.places.processes.node_log import NodeLog
from cluster.places.processes.process_tree_clock import TreeClock, descendants, patching
from cluster.systems.base import Launch

#: SIGTERM asks a node to stop cleanly; one that takes longer than this is killed.
STOP_BUDGET_S = 3.0
#: SIGKILL and SIGSTOP act within milliseconds unless the process is in an uninterruptible system call.
SIGNAL_BUDGET_S = 5.0
#: The kernel shows a stop in /proc a moment after the signal was sent.
STATE_POLL_S = 0.002
#: The port is on this machine, so only a packet filter makes a connection take this long.
CONNECT_BUDGET_S = 0.3
PORT_POLL_S = 0.05
#: For a server that ignored the SIGTERM which ended its start script.
LAST_KILL_BUDGET_S = 1.0

_REMEDY = "`launch` must run the server itself in the foreground; on hosts, set `systemd_unit` or `run_as`"


class NodeProcess:
    """A restartable node process whose output goes to `log`.

    If `wall` is given, the wall clock is skewed with libfaketime instead of by patching the vDSO. `start` is the
    function that spawns the process; it receives `options`, such as user, group and working directory. Methods that
    change the process's state are idempotent and raise PlaceError. `serves` is where the node's server listens.
    """

    def __init__(
        self,
        node: str,
        log: NodeLog,
        *,
        wall: FaketimeClock | None = None,
        serves: Address | None = None,
        start: Callable[..., Awaitable[Process]] = asyncio.create_subprocess_exec,
        **options: Any,
    ) -> None:
        self.log = log
        self._node = node
        self._serves = serves
        self._escaped: str | None = None
        self._gone: Process | None = None  # the latest process whose port was seen to close with it
        self._faketime = wall
        self._start = start
        self._options = options
        self._process: Process | None = None
        self._identity: psutil.Process | None = None
        self._terminating = False  # signalled to exit, but possibly still alive
        self._shifted = False  # whether the current process's wall clock was changed
        self._detached: list[psutil.Process] = []  # paused descendants that have left the process group
        self._paused = False
        self._halted = False  # stopped by its CPU quota
        self._limits = Limits()
        self._quota: CpuQuota | None = None
        self._address_space: tuple[int, int] | None = None  # the original RLIMIT_AS
        self._lock = asyncio.Lock()  # one change at a time

    @property
    def pid(self) -> int | None:
        """The pid of the latest process, or None before the first start."""
        return None if self._process is None else self._process.pid

    @property
    def live_pid(self) -> int | None:
        """The pid until the event loop has seen the process exit. Unlike `state`, this reads nothing from /proc."""
        return None if self._process is None or self._process.returncode is not None else self._process.pid

    def members(self) -> list[int]:
        """Return the IDs of the node's processes, the main one first."""
        return [] if self.live_pid is None else [self.live_pid, *descendants(self.live_pid)]

    def _server_pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    async def server_state(self) -> ProcessState:
        """Return `state`, unless the server has outlived the node's process. It then runs, and no fault reaches it."""
        deadline = time.monotonic() + STOP_BUDGET_S  # a script may exit before the server that it has started
        while self._escaped is None and await self._serves_while_dead():
            if time.monotonic() > deadline and self._terminating and self.pid is not None:
                self._terminating, deadline = False, time.monotonic() + LAST_KILL_BUDGET_S
                with contextlib.suppress(OSError):
                    os.killpg(self.pid, signal.SIGKILL)
            elif time.monotonic() > deadline:
                ended = f"the command of {self._node} {self._describe_state()}"
                self._escaped = f"{ended}, but its server still accepts connections at {self._serves}. {_REMEDY}"
            await asyncio.sleep(PORT_POLL_S)
        return ProcessState.RUNNING if self._escaped else self.state()

    async def _serves_while_dead(self) -> bool:
        if self._serves is None or self._process is self._gone or self.state() is not ProcessState.DEAD:
            return False
        ended = self._process
        if await listeners.accepts(self._serves, CONNECT_BUDGET_S):
            return True
        self._gone = ended
        return False

    async def confirm_ended(self) -> None:
        """Raise PlaceError if the server has survived `kill` or `stop`."""
        await self.server_state()
        self._require_server()

    def _require_server(self) -> None:
        """Raise PlaceError if another process than the node's has its port."""
        if self._escaped:
            raise PlaceError(self._escaped)
        if self._serves is None or self.live_pid is None:
            return
        listening, port = listeners.sockets(self.live_pid), self._serves.port
        with contextlib.suppress(PermissionError):  # one of the node's processes has changed its user
            if port in listening.values() and port not in listeners.ports_of(self.members(), listening):
                raise PlaceError(f"no process of {self._node} has port {port}. {_REMEDY}")

    async def start(
        self,
        launch: Callable[[], Launch],
        environment: Mapping[str, str],
        started: Callable[[psutil.Process], object] | None = None,
    ) -> None:
        """Start the node with the command from `launch()`, unless it is running. Call `started` with the new process.

        The process inherits no environment variables: it gets `environment` and those that the command defines.
        """
        async with self._lock:
            if self._terminating:
                # A stop was interrupted. Finish it, so that a dying process is not mistaken for a running one.
                await self._kill()
            if self.state() is not ProcessState.DEAD or self._escaped:
                return
            command = launch()
            preload: Mapping[str, str] = {}
            if self._faketime is not None:
                self._faketime.restore()
                preload = self._faketime.environment
            self.log.begin()
            with self.log.open() as log:
                self._terminating = self._shifted = self._paused = self._halted = False
                self._limits, self._address_space = replace(self._limits, memory=None), None
                try:
                    await uncancellable(
                        self._begin(
                            started,
                            *command.argv,
                            stdin=asyncio.subprocess.DEVNULL,
                            stdout=log,
                            stderr=log,
                            env={**environment, **command.env, **preload},
                            start_new_session=True,
                            **self._options,
                        )
                    )
                except OSError as problem:
                    raise PlaceError(f"{self._node} could not be started: {command.argv[0]}: {problem}") from problem

    async def _begin(self, started: Callable[[psutil.Process], object] | None, *argv: str, **options: Any) -> None:
        """Spawn and register the process. If this were interrupted, an untracked process would keep the data locked."""
        self._process = await self._start(*argv, **options)
        # An unreaped child keeps its pid, so this is the right process even if it has already exited.
        with contextlib.suppress(psutil.NoSuchProcess):
            self._identity = psutil.Process(self._process.pid)
            if started is not None:
                started(self._identity)

    async def kill(self) -> None:
        async with self._lock:
            await self._kill()

    async def stop(self) -> None:
        async with self._lock:
            self._terminating = True
            # A stopped process handles SIGTERM only after it resumes.
            self._paused = self._halted = False
            self.signal(signal.SIGTERM)
            self.signal(signal.SIGCONT)
            if not await self.ended(STOP_BUDGET_S):
                await self._kill()

    async def pause(self) -> None:
        async with self._lock:
            self._paused = True
            self.signal(signal.SIGSTOP)
            await self._until(lambda: self.state() is not ProcessState.RUNNING, "did not stop on SIGSTOP")
            if self.state() is ProcessState.DEAD:
                raise PlaceError(f"cannot pause a node that is not running: {await self.account()}")
            self._pause_detached()
            self._require_server()

    def _pause_detached(self) -> None:
        """Pause the descendants outside the node's process group.

        Each PostgreSQL backend, for example, has its own session and would keep serving.
        """
        assert self._process is not None
        for pid in descendants(self._process.pid):
            with contextlib.suppress(ProcessLookupError, psutil.Error):
                if os.getpgid(pid) != self._process.pid:
                    self._detached.append(psutil.Process(pid))
                    self._detached[-1].suspend()

    async def resume(self) -> None:
        async with self._lock:
            self._paused = self._halted = False
            self.signal(signal.SIGCONT)
            await self._until(lambda: self.state() is not ProcessState.PAUSED, "did not resume on SIGCONT")

    @contextlib.asynccontextmanager
    async def prevent_start(self) -> AsyncIterator[None]:
        """Prevent the node from starting while its data is modified. Raises PlaceError if it is running."""
        async with self._lock:
            if self.state() is not ProcessState.DEAD:
                raise PlaceError(f"cannot replace the data of {self._node} while it is running")
            yield

    def state(self) -> ProcessState:
        if self._process is None or self._process.returncode is not None or self._identity is None:
            return ProcessState.DEAD
        try:
            status = self._identity.status()
        except psutil.NoSuchProcess:
            return ProcessState.DEAD
        if status in (psutil.STATUS_ZOMBIE, psutil.STATUS_DEAD) or not self._identity.is_running():
            return ProcessState.DEAD
        # A process throttled by its quota counts as running.
        stopped = self._is_stopped(status) and not (self._halted and not self._paused)
        return ProcessState.PAUSED if stopped else ProcessState.RUNNING

    def _is_stopped(self, status: str) -> bool:
        return status == psutil.STATUS_STOPPED or (self._paused and status == psutil.STATUS_TRACING_STOP)

    async def account(self) -> str:
        if self.state() is ProcessState.DEAD:
            # The kernel shows the exit slightly before we receive the exit code.
            await self.ended(SIGNAL_BUDGET_S)
        return self._escaped or f"{self._node} {self._describe_state()}; {self.log.tail()}"

    async def ended(self, budget_s: float | None) -> bool:
        """Wait up to `budget_s` for the process to exit. Return whether it did."""
        if self._process is None:
            return True
        try:
            # `wait_for` would swallow a cancellation that coincides with the exit.
            async with asyncio.timeout(budget_s):
                await self._process.wait()
        except TimeoutError:
            return False
        self.log.drain()
        return True

    def signal(self, number: signal.Signals) -> None:
        """Signal the process' group, if the process is alive."""
        if self.state() is not ProcessState.DEAD and self._process is not None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._process.pid, number)
        while self._detached and number in (signal.SIGCONT, signal.SIGKILL):
            with contextlib.suppress(psutil.Error):
                self._detached.pop().send_signal(number)

    async def skew_wall_clock(self, setting: ClockSetting) -> None:
        async with self._lock:
            self._require_server()
            clock = self._clock()
            if self._faketime is not None:
                self._faketime.shift(setting.step_ns, setting.rate)
                return
            self._shifted = True
            await patching(partial(clock.shift, setting.step_ns, setting.rate))

    async def wall_clock_offset(self) -> ClockOffset | None:
        """Return the wall-clock offset that is in effect in the node's processes.

        Return None if libfaketime skews the clock: a program may bypass it, so the offset cannot be verified.
        """
        async with self._lock:
            clock = self._clock()
            return None if self._faketime is not None else await patching(clock.offset)

    def _clock(self) -> TreeClock:
        if self.state() is ProcessState.DEAD:
            raise PlaceError(f"cannot access the clock of {self._node}: it is not running")
        return TreeClock(self._server_pid(), lambda _: self.members()[1:])

    async def restore_wall_clock(self) -> None:
        async with self._lock:
            # A restarted process already has the correct time.
            if self._faketime is not None:
                self._faketime.restore()
            if self._shifted and self.state() is not ProcessState.DEAD:
                await patching(self._clock().reset)

    async def starve(self, limits: Limits) -> None:
        """Replace the resource limits. Memory is limited through the address space, which may grow only by the
        difference between the limit and the current resident size."""
        async with self._lock:
            if limits != Limits():
                self._require_server()
            if self._quota is not None:
                quota, self._quota = self._quota, None
                await quota.end()
            self._limits = replace(self._limits, cpu=limits.cpu)
            self._limit_memory(limits.memory)
            if limits.cpu is not None:
                self._quota = CpuQuota(limits.cpu, self._running_pid, self._halt, self._unhalt)
                self._quota.start()

    def abandon(self) -> None:
        """Stop enforcing the CPU quota. Call this once the node has been killed and will not be restarted."""
        if self._quota is not None:
            self._quota.abandon()

    def usage(self) -> Usage:
        if self._process is None or self.state() is ProcessState.DEAD:
            raise PlaceError(f"cannot read the resource usage of {self._node}: it is not running")
        try:
            used = cpu_time_ns(self._server_pid())
            before = self._address_space
            limited = before is not None and psutil.Process(self._server_pid()).rlimit(psutil.RLIMIT_AS)[0] != before[0]
        except (OSError, psutil.Error) as problem:
            raise PlaceError(f"cannot measure the resource usage of {self._node}: {problem}") from problem
        return Usage(used, replace(self._limits, memory=self._limits.memory if limited else None))

    def _limit_memory(self, memory: int | None) -> None:
        if (memory is None and self._address_space is None) or self._process is None:
            return
        if self.state() is ProcessState.DEAD:
            if memory is not None:
                raise PlaceError(f"cannot limit the memory of {self._node}: it is not running")
            return
        process = psutil.Process(self._server_pid())
        try:
            if self._address_space is None:
                self._address_space = process.rlimit(psutil.RLIMIT_AS)
            soft, hard = self._address_space
            if memory is not None:
                has = process.memory_info()
                soft = has.vms + max(0, memory - has.rss)
                soft = soft if hard == psutil.RLIM_INFINITY else min(soft, hard)
            process.rlimit(psutil.RLIMIT_AS, (soft, hard))
        except (OSError, psutil.Error) as problem:
            raise PlaceError(f"the memory of {self._node} can't be limited: {problem}") from problem
        self._limits = replace(self._limits, memory=memory)
        if memory is None:
            self._address_space = None

    def _running_pid(self) -> int | None:
        """Return the pid to throttle, or None if the process is dead, paused, or in the middle of a state change."""
        busy = self._lock.locked() or self._paused or self.state() is ProcessState.DEAD
        return None if busy else self._server_pid()

    def _halt(self) -> None:
        self._halted = True
        self.signal(signal.SIGSTOP)

    def _unhalt(self) -> None:
        if self._halted:
            if not self._paused:
                self.signal(signal.SIGCONT)
            self._halted = False

    async def _kill(self) -> None:
        self._terminating = True
        self._paused = self._halted = False
        self.signal(signal.SIGKILL)
        if not await self.ended(SIGNAL_BUDGET_S):
            raise PlaceError(f"{self._node} did not exit within {SIGNAL_BUDGET_S:g}s of SIGKILL")

    async def _until(self, condition: Callable[[], bool], complaint: str) -> None:
        deadline = time.monotonic() + SIGNAL_BUDGET_S
        while not condition():
            if time.monotonic() > deadline:
                raise PlaceError(f"{self._node} {complaint} within {SIGNAL_BUDGET_S:g}s")
            await asyncio.sleep(STATE_POLL_S)

    def _exit_code(self) -> int | None:
        assert self._process is not None
        return self._process.returncode

    def _describe_state(self) -> str:
        if self._process is None:
            return "was never started"
        code = self._exit_code()
        if code is None:
            return f"is {self.state()} (pid {self._process.pid})"
        if code < 0:
            return f"was terminated by {signal.Signals(-code).name} (pid {self._process.pid})"
        return f"exited with code {code} (pid {self._process.pid})"
