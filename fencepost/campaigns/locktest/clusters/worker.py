"""A process that owns a cluster and runs cases on it, one at a time.

A run with network namespaces moves the event loop's thread into its network, so a process can hold only one cluster. A
process of its own also keeps the timing of these cases independent of the other cases of the test.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import logging
import os
import signal
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from pathlib import Path
from queue import SimpleQueue
from typing import Any

from checker.claims import node_exits
from checker.history import Event
from checker.severity import proves_itself
from cluster.concurrency import uncancellable
from cluster.errors import PlaceError
from cluster.libraries import fork_launcher
from cluster.libraries.fork_launcher import Launcher, shared_launcher
from cluster.redaction import redact
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.clusters.cases import FOLLOWER, LEADER, Roles
from fencepost.campaigns.locktest.running.case_executor import Ending
from fencepost.runs import event_loop, phases, userns_fork
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.runs.early_end import REASON, EarlyEnd, StoppedEarly
from fencepost.runs.interrupts import Interrupts
from fencepost.runs.service_under_test import Service
from fencepost.runs.store import layout
from fencepost.runs.time_budgets import PhaseError, ready_budget_s
from fencepost.scenario import Scenario, container_fields, fault_plan
from fencepost.workers.calls import Interrupter, Link, Workers
from nemesis import targets
from workloads.behaviours import steady

#: The factor by which a cluster may take longer to start than one that runs alone.
START_PATIENCE = 3

#: Calls a method of `_Cluster` by name, and returns its result. Raises PlaceError.
Ask = Callable[..., Awaitable[Any]]

#: Where the workers of the current test come from.
source: ContextVar[Workers] = ContextVar("source")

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
    loop = asyncio.get_running_loop()
    requests = SimpleQueue[object]()
    interrupter = Interrupter()
    reply = loop.create_future()

    def next_request(answer: object) -> object:
        if answer is not None:
            loop.call_soon_threadsafe(reply.set_result, answer)
        return requests.get()

    async def ask(*request: object) -> Any:
        nonlocal reply
        reply = loop.create_future()
        requests.put(request)
        await asyncio.wait([reply, call], return_when=asyncio.FIRST_COMPLETED)
        if not reply.done():
            raise PlaceError(f"the cluster was lost: {call.exception() or 'its worker was stopped'}; see {log}")
        failure, answer = reply.result()
        if failure is not None:
            raise PlaceError(failure)
        return answer

    call = loop.run_in_executor(None, source.get().call, partial(_work, log), base, interrupter, next_request)
    try:
        yield Worker(ask)
    finally:
        requests.put(None)
        if not reply.done():
            interrupter.interrupt()
        await uncancellable(asyncio.wait([call]))
        call.exception()  # `ask` has reported it if it mattered


class _Cluster:
    """The worker's end: its methods are those of `Worker`."""

    def __init__(self, base: Scenario) -> None:
        self._base = base
        #: How long the cluster may take to recover from the latest case.
        self._recovery_s = base.recovery_ns / 1e9
        self.service: Service | None = None
        self.launcher: Launcher | None = None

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
            run = phases.Run(scenario, folder, interrupts, observe, owner=self.service)
            run.earlier = earlier
            if self.service is not None:
                run.service.first_grant_budget_s = self._recovery_s
            await run.run()
        return interrupts.enough


def _patient(scenario: Scenario) -> Scenario:
    """Return the scenario with more time for its nodes to start, since they compete with other clusters and cases."""
    return replace(scenario, ready_timeout_ns=round(START_PATIENCE * ready_budget_s(scenario) * 1e9))


async def _answer_each(cluster: _Cluster, link: Link) -> None:
    """Exchange each answer for the next request. A case's directory is delivered as soon as the case ends."""
    answer: tuple[str | None, object] | None = None
    while (request := await asyncio.to_thread(link.ask, answer)) is not None:
        method, *arguments = request
        folders = [one.path for one in arguments if isinstance(one, RunFolder)]
        try:
            await asyncio.to_thread(link.fetch, folders)
            answer = None, await getattr(cluster, method)(*arguments)
        except (PhaseError, PlaceError) as problem:
            answer = link.explained(str(problem)), None
        except Exception as problem:
            logger.exception("%s failed", method)
            answer = redact(f"{type(problem).__name__}: {problem}"), None
        finally:
            if method == "record":
                await asyncio.to_thread(link.deliver, folders)


async def _serve(base: Scenario, log: Path, link: Link) -> None:
    cluster = _Cluster(base)
    answering = asyncio.create_task(_answer_each(cluster, link))
    # A second cancellation would interrupt the healing of the case's faults.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, lambda: answering.cancelling() or answering.cancel())
    try:
        with contextlib.suppress(asyncio.CancelledError):
            await answering
    finally:
        if cluster.launcher is not None:
            await cluster.launcher.close()
        for problem in [] if cluster.service is None else await cluster.service.close():
            logger.error("%s", problem)
        link.deliver([log.parent])


def _work(log: Path, base: Scenario, link: Link) -> None:
    log.parent.mkdir(parents=True, exist_ok=True)
    with log.open("ab") as errors, layout.logging_to(log), event_loop.responsive():
        os.dup2(errors.fileno(), 2)
        if link.is_remote:
            container_fields.prepare(base, logger.info)
        if userns_fork.is_needed(base):
            userns_fork.run(lambda: event_loop.run(_serve(base, log, link)))
        else:
            event_loop.run(_serve(base, log, link))
