"""The three ways in which a test chooses its runs. `choose` picks one, and `runner` treats them alike.

- `ScriptedCases` is `fencepost test`: it runs every planned case.
- `LibrarySearch` is `fuzz` on a library: it follows those cases with random sequences of actions.
- `ClusterSearch` is `fuzz` on a cluster: it runs random periods of load and faults.
"""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, replace
from typing import Protocol

from fencepost.exits import Exit
from fencepost.locktest.judging.run_log import RunLog
from fencepost.locktest.lock_under_test import LockUnderTest
from fencepost.locktest.periods import bug_details
from fencepost.locktest.periods.progress import SearchProgress
from fencepost.locktest.periods.searcher import Searcher, searched_cluster
from fencepost.locktest.planning import time_needed
from fencepost.locktest.planning.agenda import Agenda
from fencepost.locktest.planning.progress import CaseProgress
from fencepost.locktest.planning.scheduler import Scheduler
from fencepost.locktest.planning.state import LockTestState
from fencepost.locktest.running import case_directories
from fencepost.locktest.running.activity import CountingExecutor
from fencepost.locktest.running.case_executor import shared_scenario, started
from fencepost.locktest.sequences import shrinking
from fencepost.remote.sessions import DaskWorkers
from fencepost.results.lock_test import LockTestResult
from fencepost.run_folder import RunFolder
from fencepost.runs.service_under_test import Service
from fencepost.scenario import Scenario

#: Of a time limit, this much is kept for stopping the servers and writing the reports.
ENDING_S = 8


@dataclass(frozen=True, slots=True)
class Context:
    """Where and when a test runs. `began_s` is on the clock of `time.monotonic`."""

    folder: RunFolder
    began_s: float
    jobs: int | None = None
    dask: DaskWorkers | None = None

    def agenda(self, subject: LockUnderTest) -> Agenda:
        return Agenda(deadline_s=self.began_s + subject.spec.limit_s - ENDING_S)

    def executor(self, subject: LockUnderTest, server: Service) -> CountingExecutor:
        case_directories.record_subject(subject.base, self.folder, server)
        executor = CountingExecutor(subject, self.folder, server, self.jobs)
        executor.load.dask = self.dask
        return executor


class Strategy(Protocol):
    subject: LockUnderTest
    state: LockTestState
    progress: CaseProgress
    #: Whether the test ends at its first confirmed bug even without `-x`, and what the result says if it ends there.
    stops_at_first_bug: bool
    stop_reason: str

    def __init__(self, subject: LockUnderTest, context: Context) -> None: ...

    @staticmethod
    def heading(subject: LockUnderTest) -> str | None:
        """Return the line to print before anything is installed or started. Raises UserError."""

    @property
    def server(self) -> str | None:
        """The name and version of the shared server, once it has started."""

    async def run(self) -> None:
        """Add runs to the log until none is left to make. The runner may cancel this at any time."""

    def conclude(self, *, hurried: bool) -> list[tuple[Exit, str]]:
        """Judge the cancelled runs unless `hurried`, and return the reasons why the test is incomplete."""

    def replayable(self, result: LockTestResult, scenario: Scenario) -> LockTestResult:
        """Return the result so far, after giving each of its failures a repro.yaml. Raises OSError."""

    def completed(self, result: LockTestResult, scenario: Scenario) -> LockTestResult:
        """Return the result with the details that only this strategy knows."""


def choose(subject: LockUnderTest) -> type[Strategy]:
    if subject.spec.search is not None:
        return ClusterSearch
    if subject.spec.explore is not None:
        return LibrarySearch
    return ScriptedCases


class ScriptedCases:
    def __init__(self, subject: LockUnderTest, context: Context) -> None:
        self.subject = subject
        forks_unpromised = subject.forks and "fork" not in subject.adapter.safe_for
        self.state = LockTestState(RunLog(forks=forks_unpromised), context.agenda(subject))
        self.progress = CaseProgress(self.state)
        self.stops_at_first_bug = False
        self.stop_reason = "-x ended the test early"
        self._context = context
        self._server: Service | None = None
        self._executor: CountingExecutor | None = None

    @staticmethod
    def heading(subject: LockUnderTest) -> str | None:
        return None

    @property
    def server(self) -> str | None:
        return self._server.serving if self._server else None

    async def run(self) -> None:
        async with contextlib.AsyncExitStack() as stack:
            starting = started(shared_scenario(self.subject), self._context.folder)
            self._server = await stack.enter_async_context(starting)
            self._executor = self._context.executor(self.subject, self._server)
            if self.subject.may_block and await self._executor.blocks():
                self.subject = replace(self.subject, cannot_try=True)
            await Scheduler(self.subject, self._executor, self.state, self._context.jobs).run(stack.aclose)

    def conclude(self, *, hurried: bool) -> list[tuple[Exit, str]]:
        if self._executor is not None and not hurried:
            for attempt in self._executor.cut_short():
                self.state.log.add_cut_short(attempt)
        shrinking.conclude(self.state.log)
        return []

    def replayable(self, result: LockTestResult, scenario: Scenario) -> LockTestResult:
        return result

    def completed(self, result: LockTestResult, scenario: Scenario) -> LockTestResult:
        if self._executor is not None:
            result.coverage.extend(self._executor.coverage())
        if self._server is not None:
            result.notes.extend(self._server.notices)
        return result


class LibrarySearch(ScriptedCases):
    """The scheduler's `Explorer` draws the sequences, so only the output and the end differ from a test."""

    def __init__(self, subject: LockUnderTest, context: Context) -> None:
        super().__init__(subject, context)
        assert subject.spec.explore is not None
        self.progress = CaseProgress(self.state, explores=True)
        self.stops_at_first_bug = not subject.spec.explore.keep_going
        self.stop_reason = "the search ended at its first bug; --keep-going goes on"

    @staticmethod
    def heading(subject: LockUnderTest) -> str | None:
        return f"{subject.adapter.name}; seed {subject.base.seed}"

    def completed(self, result: LockTestResult, scenario: Scenario) -> LockTestResult:
        if self._executor is not None:
            self._executor.store_activity()
        return super().completed(result, scenario)


class ClusterSearch:
    def __init__(self, subject: LockUnderTest, context: Context) -> None:
        self.subject = subject
        self.state = LockTestState(RunLog(), context.agenda(subject))
        self.progress: CaseProgress = SearchProgress(self.state, subject.spec.limit_s, lambda: self._searcher)
        # The searcher stops by itself, once it has confirmed its bug.
        self.stops_at_first_bug = False
        self.stop_reason = "-x ended the test early"
        self._context = context
        self._executor: CountingExecutor | None = None
        self._searcher: Searcher | None = None

    @staticmethod
    def heading(subject: LockUnderTest) -> str | None:
        nodes = ", ".join(searched_cluster(subject).node_names())
        return f"{subject.adapter.name} on {nodes}; seed {subject.base.seed}"

    @property
    def server(self) -> str | None:
        return None

    async def run(self) -> None:
        # This service only identifies the code under test: no period runs on a shared server.
        unstarted = Service(self.subject.base, self._context.folder)
        self._executor = self._context.executor(self.subject, unstarted)
        self.state.omissions.note(*unstarted.notices)
        self._searcher = Searcher(self.subject, self._executor, self.state, self._context.began_s)
        await self._searcher.run()

    def conclude(self, *, hurried: bool) -> list[tuple[Exit, str]]:
        return self._searcher.conclude(hurried=hurried) if self._searcher else []

    def completed(self, result: LockTestResult, scenario: Scenario) -> LockTestResult:
        if self._executor is not None:
            result.coverage.extend(self._executor.coverage())
            self._executor.store_activity()
        return time_needed.noted_in_search(self.replayable(result, scenario))

    def replayable(self, result: LockTestResult, scenario: Scenario) -> LockTestResult:
        return bug_details.detailed(result, self._searcher, scenario) if self._searcher else result
