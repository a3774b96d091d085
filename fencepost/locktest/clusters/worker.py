"""A process that owns a cluster and runs cases on it, one at a time.

A run with network namespaces moves the event loop's thread into its network, so a process can hold only one cluster. A
process of its own also keeps the timing of these cases independent of the other cases of the test.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import pickle
import socket
import sys
import time
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from subprocess import DEVNULL
from typing import Any

from checker.claims import node_exits
from checker.claims.catalog import EXCLUSION
from checker.history import Event
from cluster.errors import PlaceError
from cluster.libraries import fork_launcher
from cluster.libraries.fork_launcher import Launcher, shared_launcher
from fencepost.locktest.clusters.capacity import Usage, own_usage
from fencepost.locktest.clusters.cases import FOLLOWER, LEADER, Roles
from fencepost.run_folder import RunFolder
from fencepost.runs import child_process, event_loop, phases, userns_fork
from fencepost.runs.interrupts import Interrupts
from fencepost.runs.results.stored_run import StoredRun
from fencepost.runs.service_under_test import Service
from fencepost.runs.time_budgets import PhaseError, ready_budget_s
from fencepost.scenario import Scenario, fault_plan
from fencepost.store import layout
from nemesis import targets

#: The factor by which a cluster may take longer to start than one that runs alone.
START_PATIENCE = 3
_HEADER_BYTES = 4

#: Receives what a shared cluster used during a case: CPU seconds, elapsed seconds and bytes of memory.
Measured = Callable[[float, float, int], object]


class Worker:
    """The test's end of a worker process. A case starts its own cluster, unless `start` has started a shared one."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, log: Path, measured: Measured | None
    ) -> None:
        self._reader, self._writer, self._log, self._measured = reader, writer, log, measured
        self._usage: tuple[float, Usage] | None = None

    async def start(self, scenario: Scenario, folder: RunFolder, forks: bool) -> None:
        """Start the nodes of `scenario`, equipped for its faults. Raises PlaceError.

        `forks` is whether the Python clients of its cases may be forks of one process.
        """
        await self._ask("start", scenario, folder, forks)
        await self._measure()

    async def _measure(self) -> None:
        with contextlib.suppress(PlaceError):  # the next case reports a cluster that has failed
            now_s, usage = time.monotonic(), await self._ask("usage")
            then_s, before = self._usage or (now_s, usage)
            self._usage = now_s, usage
            if self._measured is not None:
                self._measured(usage.cpu_s_since(before), now_s - then_s, usage.memory_bytes)

    async def roles(self) -> Roles:
        """Return the current role of each node of the shared cluster that reports one. Raises PlaceError."""
        roles: Roles = await self._ask("roles")
        return roles

    async def record(self, scenario: Scenario, folder: RunFolder) -> str | None:
        """Run a case and record its history in `folder`. Return the description of a harness failure, or None."""
        try:
            await self._ask("record", scenario, folder)
        except PlaceError as problem:
            return str(problem)
        if self._usage is not None:
            await self._measure()
        return None

    async def _ask(self, *request: object) -> Any:
        _send(self._writer, request)
        if (reply := await _receive(self._reader)) is None:
            raise PlaceError(f"the process of the cluster ended unexpectedly; see {self._log}")
        failure, answer = reply
        if failure is not None:
            raise PlaceError(failure)
        return answer


@contextlib.asynccontextmanager
async def started(base: Scenario, log: Path, measured: Measured | None = None) -> AsyncIterator[Worker]:
    """Start a worker for clusters with the fields of `base`. At the end, wait until it has stopped its cluster."""
    ours, theirs = socket.socketpair()
    request = child_process.request(base, partial(_main, theirs.fileno(), log))
    with theirs, log.open("ab") as errors:
        process = await asyncio.create_subprocess_exec(
            *child_process.COMMAND,
            stdin=asyncio.subprocess.PIPE,
            stdout=DEVNULL,
            stderr=errors,
            pass_fds=(theirs.fileno(),),
            start_new_session=True,
        )
    assert process.stdin is not None
    try:
        with contextlib.closing(ours):  # the worker stops when this is closed, also if this process is killed
            process.stdin.write(request)
            process.stdin.close()
            reader, writer = await asyncio.open_connection(sock=ours)
            try:
                yield Worker(reader, writer, log, measured)
            finally:
                writer.transport.abort()
    finally:
        await process.wait()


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

    async def start(self, scenario: Scenario, folder: RunFolder, forks: bool) -> None:
        self.service = Service(_patient(scenario), folder)
        await self.service.start_nodes()
        self.launcher = Launcher(fork=forks)
        await self.launcher.reaper.start()

    async def usage(self) -> Usage:
        assert self.service is not None
        parts = {"processes": own_usage()}
        if self._base.place == "docker":
            from cluster.places.docker import container_usage, place_base  # slow to import

            place = self.service.place
            assert isinstance(place, place_base.ContainerPlace)
            parts |= await asyncio.to_thread(container_usage.of_run, place.run)
        return Usage({name: cpu_s for name, (cpu_s, _) in parts.items()}, sum(size for _, size in parts.values()))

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

    async def record(self, scenario: Scenario, folder: RunFolder) -> None:
        """Run a case. A violation skips the final phase; too many holders or a crash, also the remaining rounds."""
        interrupts, self._recovery_s = Interrupts(), scenario.recovery_ns / 1e9

        def observe(event: Event) -> None:
            value = event.value or {}
            steps_over = event.f == "phase" and value.get("name") == "recovery"
            if steps_over or (self.service is None and (value.get("action") == "healed" or event.f == node_exits.EXIT)):
                violated = StoredRun(folder).judge().violated
                if any(steps_over or claim in (*EXCLUSION, node_exits.CLAIM) for claim in violated):
                    interrupts.stop_early("the steps showed a violation")

        fork_launcher.current.set(self.launcher)
        # The lines of a library's lock can explain a confirmed failure. Those of a service's client cannot.
        traced = self.service is None and scenario.deployment is None
        async with shared_launcher(fork=False, trace=True) if traced else contextlib.nullcontext():
            scenario = _patient(scenario) if self.service is None else scenario
            run = phases.Run(scenario, folder, interrupts, observe, lambda _: None, owner=self.service)
            if self.service is not None:
                run.service.first_grant_budget_s = self._recovery_s
            await run.run()


def _patient(scenario: Scenario) -> Scenario:
    """Return the scenario with more time for its nodes to start, since they compete with other clusters and cases."""
    return replace(scenario, ready_timeout_ns=round(START_PATIENCE * ready_budget_s(scenario) * 1e9))


async def _serve(base: Scenario, descriptor: int) -> None:
    reader, writer = await asyncio.open_connection(sock=socket.socket(fileno=descriptor))
    cluster = _Cluster(base)

    async def answer(method: str, *arguments: object) -> None:
        try:
            _send(writer, (None, await getattr(cluster, method)(*arguments)))
        except (PhaseError, PlaceError) as problem:
            _send(writer, (str(problem), None))

    try:
        async with asyncio.TaskGroup() as group:
            work = None
            while (request := await _receive(reader)) is not None:
                work = group.create_task(answer(*request))
            if work is not None:
                work.cancel()
    finally:
        writer.close()
        if cluster.launcher is not None:
            await cluster.launcher.close()
        for problem in [] if cluster.service is None else await cluster.service.close():
            print(problem, file=sys.stderr)


def _main(descriptor: int, log: Path, base: Scenario) -> None:
    os.set_inheritable(descriptor, False)
    with layout.logging_to(log):
        work = partial(_run, base, descriptor)
        userns_fork.run(work) if userns_fork.is_needed(base) else work()


def _run(base: Scenario, descriptor: int) -> None:
    event_loop.run(_serve(base, descriptor))
