"""One run's phases, from an empty place to a recorded history.

    starting   the place is laid out, every node starts and is probed until it serves a client
    main       clients, nemesis and monitor, at the same time, until the time limit
    recovery   every fault is healed, whatever clients are doing; every node is probed until it serves again
    final      each key is acquired, released and looked at once more, by clients whose nodes serve
    stopping   the counters are read, nodes end, logs are collected

Rules: every phase has a budget, and one that is spent ends the phase, never the run without healing. What is cancelled
is not waited for without a limit either: system and place may be anybody's code. Nothing is slept for that can be
probed. The place is closed on every way out, and so is the history. What the service does is an outcome and goes into
the history; what the testbed cannot do is a `PhaseError`: it ends the load, the run still heals and leaves its history,
but nothing is said about the service.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import closing
from typing import Any

from checker.history import Event, EventType, HistoryWriter, Recorder
from cluster.errors import PlaceError
from fencepost.run_folder import RunFolder
from fencepost.runs import node_evidence
from fencepost.runs.budgets import PhaseError, stop_budget_s
from fencepost.runs.interrupts import Interrupts
from fencepost.runs.recording import Record, Recording
from fencepost.runs.service import Service
from fencepost.scenario import Scenario
from nemesis.ledger import Ledger
from nemesis.spec import FaultSpec


class Run:
    """Drives one run. `observe` sees every event, `enter` hears of phases that have none. Unless it `keeps` the
    history, what was observed is all that is left of it.

    After `run`, whichever way it ended, `resolved` are the faults as they really took place; as they were planned where
    there never was a cluster.
    """

    def __init__(
        self,
        scenario: Scenario,
        folder: RunFolder,
        interrupts: Interrupts,
        observe: Callable[[Event], None],
        enter: Callable[[str], None],
        *,
        keeps: bool = True,
    ) -> None:
        self._scenario = scenario
        self._folder = folder
        self._interrupts = interrupts
        self._observe = observe
        self._enter = enter
        self._keeps = keeps
        self.service = Service(scenario, folder)
        self.resolved: tuple[FaultSpec, ...] = scenario.nemesis
        #: When the history began, in ns of the event loop's clock.
        self.origin_ns = 0

    async def run(self) -> None:
        """Raises PhaseError. There is no history when the user interrupted before the cluster was ready."""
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
        """Everything that is in the history."""
        time = asyncio.get_running_loop().time
        started_s = time()

        def clock() -> int:
            return round((time() - started_s) * 1e9)

        self.origin_ns = round(started_s * 1e9)
        node_evidence.begin(self._folder.path, self.service.place, self.origin_ns)
        if self.service.wiretap.proxies:
            self.service.wiretap.log.open(self._folder.wire, clock)
        with (
            closing(HistoryWriter(self._folder.history, clock) if self._keeps else Recorder(clock)) as writer,
            closing(Ledger(self._folder.ledger)) as ledger,
        ):
            recording = Recording(self._scenario, self.service, self._interrupts, self._recorder(writer), clock, ledger)
            try:
                await recording.run()
            finally:
                self.resolved = recording.faults()

    def _recorder(self, writer: Recorder) -> Record:
        def record(process: int | str, type: EventType, f: str, **fields: Any) -> Event:
            event = writer.append(process, type, f, **fields)
            self._observe(event)
            return event

        return record

    async def _unless_stopped(self, work: Coroutine[Any, Any, None]) -> None:
        """Do the work, or give it up when the user wants to stop."""
        task, stop = asyncio.create_task(work), asyncio.create_task(self._interrupts.stop.wait())
        try:
            await asyncio.wait({task, stop}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            stop.cancel()
            task.cancel()
            await asyncio.wait({task}, timeout=stop_budget_s(self._scenario))
        if not task.done():
            raise PhaseError("the start could not be given up")
        if not task.cancelled():
            task.result()
