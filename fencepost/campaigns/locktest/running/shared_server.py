"""Stops the server that the request cases share, and starts it again if it had to make way for a cluster."""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Callable
from enum import Enum, auto

from fencepost.campaigns.locktest.running.case_executor import Executor

Stop = Callable[[], Awaitable[object]]


class ServerState(Enum):
    RUNNING = auto()
    #: Stopped, although request cases are left.
    SUSPENDED = auto()
    STOPPED = auto()


class SharedServer:
    """`stop` stops the server that is already running. Without it, that server outlives the cases."""

    def __init__(self, executor: Executor, stop: Stop | None) -> None:
        self.state = ServerState.RUNNING
        self.can_stop = stop is not None
        self._executor = executor
        self._stack = contextlib.AsyncExitStack()
        if stop is not None:
            self._stack.push_async_callback(stop)

    @property
    def runs(self) -> bool:
        return self.state is ServerState.RUNNING

    async def stop(self, *, resumes: bool = False) -> None:
        self.state = ServerState.SUSPENDED if resumes else ServerState.STOPPED
        await self._stack.aclose()

    async def resume(self) -> None:
        """Start a new server. Raises PhaseError, PlaceError."""
        if self.can_stop:
            await self._stack.enter_async_context(self._executor.new_server())
        self.state = ServerState.RUNNING
