"""The life cycle, log and wall clock of a node's container, whoever created it."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from docker.models.containers import Container

from cluster.errors import PlaceError
from cluster.places.base import ClockOffset, ClockSetting, ProcessState
from cluster.places.docker.clock import HelperClock, is_visible, open_clock
from cluster.places.docker.container_settings import Containers, describe_state
from cluster.places.docker.log_follower import LogFollower
from cluster.places.processes.node_log import NodeLog
from cluster.places.processes.process_tree_clock import TreeClock, patching
from cluster.redaction import redact

STOP_BUDGET_S = 3
#: Docker's default grace period, and the longest that still fits into one step of the nemesis.
GRACE_S, GRACE_S_MAX = 10, 15
END_BUDGET_S = 10.0
STATE_POLL_S = 0.02

LOG_NAME = "node.log"


class ContainerNode:
    """Controls the container of one node.

    `home` is the node's directory in the run directory. All methods raise PlaceError.
    """

    def __init__(self, containers: Containers, name: str, home: Path, container: Container | None = None) -> None:
        self.log = NodeLog(home / LOG_NAME)
        self._containers = containers
        self._name = name
        self._container = container
        self._follower: LogFollower | None = None
        #: The wall clock of the current process, once it has been opened, and that process.
        self._wall: tuple[asyncio.Task[TreeClock | HelperClock], int] | None = None
        self._is_shifted = False
        self._suspended_policy: dict[str, Any] | None = None
        self._pid: int | None = None
        self._doomed = False  # signalled to exit, but possibly still alive
        #: How many changes were requested, in all and before the engine last reported the container as running.
        self._changes, self._running_after = 0, -1
        self._lock = asyncio.Lock()  # one change at a time

    async def start(self, by: Callable[[], Awaitable[None]] | None = None) -> None:
        """Start the container unless it runs, through the engine or `by` another tool."""
        async with self._lock:
            if self._doomed:
                # An interrupted kill or stop must not leave a dying process that counts as running.
                await self._kill()
            if await self.state() is not ProcessState.DEAD:
                return
            await self._ensure_container()
            self._doomed, self._is_shifted, self._pid = False, False, None
            await self.follow_log()
            await (by or self.start_created)()

    async def start_created(self) -> None:
        """Start a container that exists, and whose log is already followed."""
        assert self._container is not None
        await self._containers.engine.call(f"{self._name} could not be started", self._container.start)

    async def _ensure_container(self) -> Container:
        assert self._container is not None
        return self._container

    async def follow_log(self) -> None:
        """Copy the container's output to the node's log file, from the container's next start on."""
        assert self._container is not None
        await self.drain_log()
        self.log.begin()
        failure = f"the output of {self._name} could not be read"
        self._follower = await self._containers.engine.call(failure, LogFollower, self._container, self.log)

    async def drain_log(self) -> None:
        if self._follower is not None:
            await asyncio.to_thread(self._follower.drain)

    async def kill(self) -> None:
        async with self._lock:
            await self._kill()

    async def grace_s(self) -> int:
        """Return the time that `docker stop` would give the container, up to `GRACE_S_MAX`."""
        settings = {} if self._container is None else await self._containers.inspect(self._container, "Config")
        if (declared_s := settings.get("StopTimeout")) is None:
            return GRACE_S
        return GRACE_S_MAX if declared_s < 0 else min(int(declared_s), GRACE_S_MAX)

    async def stop(self, grace_s: int | None = None, by: Callable[[], Awaitable[None]] | None = None) -> None:
        budget_s = STOP_BUDGET_S if grace_s is None else grace_s
        async with self._lock:
            self._doomed = True
            state = await self.state()
            if state is ProcessState.DEAD:
                return
            if state is ProcessState.PAUSED:
                await self._change("resumed", lambda container: container.unpause())
            if by is not None:
                await by()
            await self._change("stopped", lambda container: container.stop(timeout=budget_s))
            await self.drain_log()

    async def suspend_restart_policy(self) -> None:
        """Keep the engine from restarting the container, until `restore_restart_policy`."""
        policy = (await self._containers.inspect(self.container, "HostConfig")).get("RestartPolicy") or {}
        if policy.get("Name") not in (None, "", "no"):
            await self._set_restart_policy({"Name": "no"})
            self._suspended_policy = policy

    async def restore_restart_policy(self) -> None:
        if self._suspended_policy is not None:
            await self._set_restart_policy(self._suspended_policy)
            self._suspended_policy = None

    async def _set_restart_policy(self, policy: Any) -> None:
        failure = f"the restart policy of {self._name} could not be changed"
        await self._containers.engine.call(failure, partial(self.container.update, restart_policy=policy))

    async def pause(self) -> None:
        async with self._lock:
            if await self.state() is ProcessState.RUNNING:
                await self._change("paused", lambda container: container.pause())
            if await self.state() is ProcessState.DEAD:
                raise PlaceError(f"cannot pause a node that is not running: {await self.account()}")

    async def resume(self) -> None:
        async with self._lock:
            if await self.state() is ProcessState.PAUSED:
                await self._change("resumed", lambda container: container.unpause())

    async def state(self) -> ProcessState:
        if self._container is None:
            return ProcessState.DEAD
        state = await self._containers.inspect(self._container)
        if state["Paused"]:
            return ProcessState.PAUSED
        return ProcessState.RUNNING if state["Running"] else ProcessState.DEAD

    async def polled_state(self) -> ProcessState:
        """Return `state`, without a request if the container was running, is unchanged, and still has its process."""
        changes, busy = self._changes, self._lock.locked()
        if changes == self._running_after and await self.process_id() is not None:
            return ProcessState.RUNNING
        if (state := await self.state()) is ProcessState.RUNNING and not busy:
            self._running_after = changes
        return state

    async def process_id(self) -> int | None:
        """Return the ID of the container's first process; None if it has ended, or is not visible on this machine."""
        if self._container is None or self._doomed:
            return None
        if self._pid is None:  # the engine is asked once per start, because this is called several times a second
            self._pid = (await self._containers.inspect(self._container))["Pid"] or None
        return self._pid if self._pid and is_visible(self._container, self._pid) else None

    async def account(self) -> str:
        """Describe the container's state and the end of its log."""
        state = None if self._container is None else await self._containers.inspect(self._container)
        if self._container is None or state is None or state["Status"] == "created":
            return f"{self._name} was never started; it logged nothing"
        if not state["Running"]:
            await self.drain_log()
        config = await self._containers.inspect(self._container, "HostConfig")
        return f"{self._name} {describe_state(state, config['Memory'])}; {self.log.tail()}"

    @property
    def container(self) -> Container:
        assert self._container is not None
        return self._container

    async def exit_code(self) -> int:
        assert self._container is not None
        return int((await self._containers.inspect(self._container))["ExitCode"])

    async def unhealthy(self) -> str | None:
        """Return the health check's status and last output; None if it passes or there is none."""
        assert self._container is not None
        health = (await self._containers.inspect(self._container)).get("Health")
        if not health or health.get("Status") in (None, "", "healthy"):  # Podman 4 reports "" without a check
            return None
        output = redact(health["Log"][-1]["Output"].strip()) if health["Log"] else ""
        return f"its health check reports {health['Status']}" + (f": {output}" if output else "")

    async def execute(self, command: Sequence[str]) -> tuple[int, bytes]:
        """Run a command in the container, and return its exit code and output."""
        assert self._container is not None
        failure = f"a command could not be run in {self._name}"
        code, output = await self._containers.engine.call(failure, self._container.exec_run, list(command))
        assert isinstance(output, bytes)
        return 1 if code is None else code, output

    async def shift_wall_clock(self, setting: ClockSetting) -> None:
        async with self._lock:
            self._is_shifted = True
            await patching(partial((await self._clock()).shift, setting.step_ns, setting.rate))

    async def wall_clock_offset(self) -> ClockOffset:
        async with self._lock:
            return await patching((await self._clock()).offset)

    async def reset_wall_clock(self) -> None:
        async with self._lock:
            # A restarted process has the true time.
            if self._is_shifted and await self.state() is not ProcessState.DEAD:
                await patching((await self._clock()).reset)

    async def open_wall_clock(self) -> None:
        """Get ready to shift the clock at once. A fault reports it if that fails."""
        with contextlib.suppress(PlaceError):
            await self._clock()

    async def _clock(self) -> TreeClock | HelperClock:
        if self._container is None or not (pid := (await self._containers.inspect(self._container))["Pid"]):
            raise PlaceError(f"cannot access the clock of {self._name}: it is not running")
        if self._wall is None or self._wall[1] != pid:
            opening = patching(partial(open_clock, self._containers, self._name, self._container, pid))
            self._wall = asyncio.create_task(opening), pid
        wall = self._wall
        try:
            return await asyncio.shield(wall[0])
        except PlaceError:
            if self._wall is wall:
                self._wall = None
            raise

    async def _kill(self) -> None:
        self._doomed = True
        if await self.state() is ProcessState.DEAD:
            return
        await self._change("killed", lambda container: container.kill())
        deadline = time.monotonic() + END_BUDGET_S
        while await self.state() is not ProcessState.DEAD:
            if time.monotonic() > deadline:
                raise PlaceError(f"{self._name} did not exit within {END_BUDGET_S:g}s of SIGKILL")
            await asyncio.sleep(STATE_POLL_S)

    async def _change(self, done: str, work: Callable[[Container], object]) -> None:
        """Call `work` on the container, ignoring a failure if the container has exited.

        `done` is the verb for the error message, such as "paused".
        """
        assert self._container is not None
        self._changes += 1
        try:
            await self._containers.engine.call(f"{self._name} could not be {done}", work, self._container)
        except PlaceError:
            if await self.state() is not ProcessState.DEAD:
                raise
