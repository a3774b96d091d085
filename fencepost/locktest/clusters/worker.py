"""A process that owns a cluster and runs cases on it, one at a time.

A run with network namespaces moves the event loop's thread into its network, so a process can hold only one cluster. A
process of its own also keeps the timing of these cases independent of the other cases of the test.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import logging
import pickle
import socket
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from checker.claims import node_exits
from checker.history import Event
from checker.severity import proves_itself
from cluster.errors import PlaceError
from cluster.libraries import fork_launcher
from cluster.libraries.fork_launcher import Launcher, shared_launcher
from cluster.redaction import redact
from fencepost.locktest.clusters.cases import FOLLOWER, LEADER, Roles
from fencepost.locktest.running.case_executor import Ending
from fencepost.run_folder import RunFolder
from fencepost.runs import event_loop, phases, userns_fork
from fencepost.runs.early_end import REASON, EarlyEnd, StoppedEarly
from fencepost.runs.interrupts import Interrupts
from fencepost.runs.results.stored_run import StoredRun
from fencepost.runs.service_under_test import Service
from fencepost.runs.time_budgets import PhaseError, ready_budget_s
from fencepost.runs.warm_process import WarmProcess
from fencepost.scenario import Scenario, container_fields, fault_plan
from fencepost.store import layout
from nemesis import targets
from workloads.behaviours import steady

#: The factor by which a cluster may take longer to start than one that runs alone.
START_PATIENCE = 3
_HEADER_BYTES = 4

#: Calls a method of `_Cluster` by name, and returns its result. Raises PlaceError.
Ask = Callable[..., Awaitable[Any]]
#: Starts a worker, given the base scenario and the log file.
Source = Callable[[Scenario, Path], contextlib.AbstractAsyncContextManager[Ask]]

#: Where the workers of the current test come from.
source: ContextVar[Source] = ContextVar("source")

logger = logging.getLogger(__name__)


class Worker:
    """The test's end of a worker process. A case starts its own cluster, unless `start` has started a shared one."""

    def __init__(self, ask: Ask) -> None:
        self._ask = ask

    async def start(self, scenario: Scenario, folder: RunFolder, forks: bool, cover: bool = False) -> None:
        """Start the nodes of `scenario`, equipped for its faults. Raises PlaceError.

        `forks` is whether the Python clients of its cases may be forks of one process. With `cover`, they record
        the lines that they run.
        """
        await self._ask("start", scenario, folder, forks, cover)

    async def roles(self) -> Roles:
        """Return the current role of each node of the shared cluster that reports one. Raises PlaceError."""
        return dict(await self._ask("roles"))

    async def record(self, scenario: Scenario, folder: RunFolder, earlier: Sequence[Event] = ()) -> Ending:
        """Run a case, record its history in `folder`, and return how it ended.

        The history starts with the `earlier` calls.
        """
        try:
            reason = await self._ask("record", scenario, folder, earlier)
        except PlaceError as problem:
            return str(problem)
        return None if reason is None else StoppedEarly(reason)


@contextlib.asynccontextmanager
async def started(base: Scenario, log: Path) -> AsyncIterator[Worker]:
    """Start a worker for clusters with the fields of `base`. At the end, wait until it has stopped its cluster."""
    async with forks() as own, source.get(own)(base, log) as ask:
        yield Worker(ask)


@contextlib.asynccontextmanager
async def forks() -> AsyncIterator[Source]:
    """Yield a source of workers on this machine. They are forks of one process, which starts with the first."""
    async with contextlib.aclosing(WarmProcess(_main)) as warm:
        yield partial(_forked, warm)


@contextlib.asynccontextmanager
async def _forked(warm: WarmProcess, base: Scenario, log: Path) -> AsyncIterator[Ask]:
    # The worker stops when its socket is closed, also if this process is killed.
    async with warm.child(base, log) as (reader, writer):
        _send(writer, (base, log))

        async def ask(*request: object) -> Any:
            _send(writer, request)
            ended = f"the process of the cluster ended unexpectedly; see {log}", None
            failure, answer = await _receive(reader) or ended
            if failure is not None:
                raise PlaceError(failure)
            return answer

        yield ask


def _send(writer: asyncio.StreamWriter, message: object) -> None:
    data = pickle.dumps(message)
    writer.write(len(data).to_bytes(_HEADER_BYTES) + data)


async def _receive(reader: asyncio.StreamReader) -> Any:
    """Return the next message, or None if the other process has closed the connection."""
    try:
        return pickle.loads(await reader.readexactly(int.from_bytes(await reader.readexactly(_HEADER_BYTES))))
    except (EOFError, ConnectionError):
        return None


class _Cluster:
    """The worker's end: its methods are those of `Worker`."""

    def __init__(self, base: Scenario) -> None:
        self._base = base
        #: How long the cluster may take to recover from the latest case.
        self._recovery_s = base.recovery_ns / 1e9
        self.service: Service | None = None
        self.launcher: Launcher | None = None

    async def prepare(self) -> None:
        """Build or install what another machine's test needs here."""
        container_fields.prepare(self._base, logger.info)

    async def start(self, scenario: Scenario, folder: RunFolder, forks: bool, cover: bool) -> None:
        self.service = Service(_patient(scenario), folder)
        await self.service.start_nodes()
        self.launcher = Launcher(fork=forks, cover=cover)
        await self.launcher.reaper.start()

    async def roles(self) -> Roles:
        assert self.service is not None
        place = self.service.place
        if fault_plan.roles(self._base):
            statuses = await targets.ask_all(place, place.nodes, targets.SLOW_STATUS_TIMEOUT_S)
            return {status.id: status.role for status in statuses if status.role is not None}
        if fault_plan.has_leader(self._base) and (
            leader := await targets.find_leader(place, place.nodes, self._recovery_s)
        ):
            return {node: LEADER if node == leader.node else FOLLOWER for node in place.nodes}
        return {}

    async def record(self, scenario: Scenario, folder: RunFolder, earlier: Sequence[Event]) -> str | None:
        """Run a case, and return the reason if it stopped early.

        On a cluster of its own, a safety violation or a crash skips the remaining rounds.
        """
        gc.collect()  # the previous case's objects; `responsive` makes collections rare
        interrupts = Interrupts()
        self._recovery_s = scenario.recovery_ns / 1e9
        # A search confirms any other violation in its final phase.
        checks = list(filter(proves_itself, scenario.checks)) if scenario.workload.kind == steady.KIND else []
        end_early = EarlyEnd(folder, interrupts, expected=self.service is None, checks=checks)

        def observe(event: Event) -> None:
            end_early(event)
            round_over = (event.value or {}).get("action") == "healed" or event.f == node_exits.EXIT
            if self.service is None and round_over and any(map(proves_itself, StoredRun(folder).judge().violated)):
                interrupts.stop_early(REASON)

        fork_launcher.current.set(self.launcher)
        # The lines of a library's lock can explain a confirmed failure. Those of a service's client cannot.
        traced = self.service is None and not scenario.is_deployed
        async with shared_launcher(fork=False, trace=True) if traced else contextlib.nullcontext():
            scenario = _patient(scenario) if self.service is None else scenario
            run = phases.Run(scenario, folder, interrupts, observe, lambda _: None, owner=self.service)
            run.earlier = earlier
            if self.service is not None:
                run.service.first_grant_budget_s = self._recovery_s
            await run.run()
        return interrupts.enough


def _patient(scenario: Scenario) -> Scenario:
    """Return the scenario with more time for its nodes to start, since they compete with other clusters and cases."""
    return replace(scenario, ready_timeout_ns=round(START_PATIENCE * ready_budget_s(scenario) * 1e9))


async def answer_each(receive: Callable[[], Awaitable[Any]], answer: Callable[..., Coroutine[Any, Any, None]]) -> None:
    """Answer requests until `receive` returns None, which cancels the latest."""
    async with asyncio.TaskGroup() as group:
        work = None
        while (request := await receive()) is not None:
            work = group.create_task(answer(*request))
        if work is not None:
            work.cancel()


async def _serve(base: Scenario, channel: socket.socket) -> None:
    reader, writer = await asyncio.open_connection(sock=channel)
    cluster = _Cluster(base)

    async def answer(method: str, *arguments: object) -> None:
        try:
            _send(writer, (None, await getattr(cluster, method)(*arguments)))
        except (PhaseError, PlaceError) as problem:
            _send(writer, (str(problem), None))
        except Exception as problem:
            logger.exception("%s failed", method)
            _send(writer, (redact(f"{type(problem).__name__}: {problem}"), None))

    try:
        await answer_each(partial(_receive, reader), answer)
    finally:
        writer.close()
        if cluster.launcher is not None:
            await cluster.launcher.close()
        for problem in [] if cluster.service is None else await cluster.service.close():
            print(problem, file=sys.stderr)


def _main(channel: socket.socket) -> None:
    if header := channel.recv(_HEADER_BYTES, socket.MSG_WAITALL):
        base, log = pickle.loads(channel.recv(int.from_bytes(header), socket.MSG_WAITALL))
        with layout.logging_to(log), event_loop.responsive():
            if userns_fork.is_needed(base):
                userns_fork.run(lambda: event_loop.run(_serve(base, channel)))
            else:
                event_loop.run(_serve(base, channel))
