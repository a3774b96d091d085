"""Runs the phases of a run, from starting the nodes to a recorded history.

    starting   the place is set up; every node starts and is probed until it serves a client
    main       the clients, the nemesis and the monitor run concurrently until the time limit
    recovery   all faults are healed without waiting for clients; every node is probed until it serves again
    final      clients on serving nodes acquire, release and inspect each key once more
    stopping   counters are read, nodes are stopped and logs are collected

Rules:

- Every phase has a time budget. Exceeding it ends the phase, but the run still heals.
- Cancelled tasks are awaited with a deadline too, because systems and places may be third-party code.
- Readiness is probed, never slept for.
- The place and the history are closed on every exit path.
- The service's behaviour is an outcome and goes into the history. A harness failure is a `PhaseError`: it stops the
  workload, and the run heals and keeps its history, but gives no verdict on the service.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from contextlib import closing, nullcontext
from typing import Any

from checker.history import Event, EventType, Recorder
from cluster.errors import PlaceError
from fencepost.basics.run_folder import RunFolder
from fencepost.runs import log_stamps
from fencepost.runs.analysis import node_evidence
from fencepost.runs.interrupts import Interrupts
from fencepost.runs.masked_history import MaskingWriter
from fencepost.runs.overtime import Overtime
from fencepost.runs.service_under_test import Service
from fencepost.runs.time_budgets import PhaseError, stop_budget_s
from fencepost.runs.workload_phases import Record, RecordedPhases
from fencepost.scenario import Scenario, keepers
from nemesis.fault_ledger import Ledger
from nemesis.spec import FaultSpec


class Run:
    """Executes the phases of one run.

    `observe` is called with every event. `enter` is called with a phase's name when a phase begins that the history
    does not record. The history is written to a file only if `keeps` is true. Once `run` has returned or raised,
    `resolved` holds the faults that actually ran, or the planned ones if the cluster never started. With an
    `owner`, the run uses that service's running nodes.
    """

    def __init__(
        self,
        scenario: Scenario,
        folder: RunFolder,
        interrupts: Interrupts,
        observe: Callable[[Event], None],
        enter: Callable[[str], None] = lambda _: None,
        *,
        keeps: bool = True,
        owner: Service | None = None,
    ) -> None:
        self._scenario = scenario
        self._folder = folder
        self._interrupts = interrupts
        self._observe = observe
        self._enter = enter
        self._keeps = keeps
        self.service = Service(scenario, folder, owner)
        self.resolved: tuple[FaultSpec, ...] = scenario.nemesis
        #: The start of the history on the event loop's clock.
        self.origin_ns = 0
        #: Completed calls of an earlier run on the same nodes. The history starts with them, so they bind this run.
        self.earlier: Sequence[Event] = ()
        #: Whether a key had a secret, which the nodes' own files then have too.
        self.masked_a_key = False
        #: Whether a plain script's steps are recorded and held to their story. A test judges its own cases.
        self.narrates = False
        self.overtime: Overtime | None = None

    async def run(self) -> None:
        """Run all phases. Raises PhaseError.

        If the run is interrupted before the cluster is ready, no history is written.
        """
        problems: list[str] = []
        self._enter("starting")
        try:
            await self._unless_stopped(self.service.start())
            if not self._interrupts.stop.is_set():
                await self._record()
        except (PlaceError, PhaseError) as problem:
            problems.append(str(problem))
        finally:
            self._enter("stopping")
            problems += await self.service.close()
        if problems:
            raise PhaseError("; ".join(problems))

    async def _record(self) -> None:
        """Run the phases that are recorded in the history."""
        time = asyncio.get_running_loop().time
        started_s = time()

        def clock() -> int:
            return round((time() - started_s) * 1e9)

        self.origin_ns = round(started_s * 1e9)
        node_evidence.begin(self._folder.path, self.service.place, self.origin_ns)
        if self.service.wiretap.proxies:
            self.service.wiretap.log.open(self._folder.wire, clock)
        with (
            closing(MaskingWriter(self._folder.history, clock) if self._keeps else Recorder(clock)) as writer,
            closing(Ledger(self._folder.ledger)) as ledger,
        ):
            record = self._recorder(writer)
            for one in self.earlier:
                record(one.process, one.type, one.f, key=one.key, value=one.value, error=one.error, node=one.node)
            processes = self.service.clients.processes
            if self.service.entries is not None and processes is not None:
                record = self.service.entries.recording(record, processes, keepers.all_clients(self._scenario))
            recording = RecordedPhases(
                self._scenario,
                self.service,
                self._interrupts,
                record,
                clock,
                ledger,
                self.earlier,
                narrates=self.narrates,
                overtime=self.overtime,
            )
            own = self.service.owns_nodes and not self.service.undisturbed
            stamping = log_stamps.following(self.service.logs, self._folder, clock, own=own)
            try:
                async with stamping if self._keeps else nullcontext(), self.service.log_watch.recording(record):
                    with log_stamps.following_clients(processes if self._keeps else None, self._folder, clock):
                        await recording.run()
            finally:
                self.resolved = recording.faults()
                self.masked_a_key = isinstance(writer, MaskingWriter) and writer.masked_a_key

    def _recorder(self, writer: Recorder) -> Record:
        def record(process: int | str, type: EventType, f: str, **fields: Any) -> Event:
            event = writer.append(process, type, f, **fields)
            self._observe(event)
            return event

        return record

    async def _unless_stopped(self, work: Coroutine[Any, Any, None]) -> None:
        """Await `work`, cancelling it if the run is asked to stop."""
        task, stop = asyncio.create_task(work), asyncio.create_task(self._interrupts.stop.wait())
        try:
            await asyncio.wait({task, stop}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            stop.cancel()
            task.cancel()
            await asyncio.wait({task}, timeout=stop_budget_s(self._scenario))
        if not task.done():
            raise PhaseError("the cluster's start-up could not be cancelled")
        if not task.cancelled():
            task.result()
