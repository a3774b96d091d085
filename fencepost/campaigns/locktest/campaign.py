"""The runs of one `test` or `fuzz`, with the executor, the log and the time limit that they share.

The `Scheduler` chooses a test's cases, and the random sequences that follow them in the search of a library. The
`Searcher` chooses the random periods in the search of a cluster.
"""

from __future__ import annotations

import contextlib
import time
from dataclasses import replace

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.clusters import worker
from fencepost.campaigns.locktest.judging.run_log import RunLog
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.campaigns.locktest.periods import bug_details
from fencepost.campaigns.locktest.periods.progress import SearchProgress
from fencepost.campaigns.locktest.periods.searcher import Searcher, searched_cluster
from fencepost.campaigns.locktest.planning import time_needed
from fencepost.campaigns.locktest.planning.agenda import Agenda
from fencepost.campaigns.locktest.planning.progress import CaseProgress
from fencepost.campaigns.locktest.planning.scheduler import Scheduler
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.campaigns.locktest.running import case_directories
from fencepost.campaigns.locktest.running.activity import CountingExecutor
from fencepost.campaigns.locktest.running.case_executor import shared_scenario, started
from fencepost.campaigns.locktest.sequences import shrinking
from fencepost.results.gap import Gap
from fencepost.results.lock_test import LockTestResult
from fencepost.runs.service_under_test import Service
from fencepost.scenario import Scenario
from fencepost.workers.local import LocalWorkers
from fencepost.workers.remote.sessions import DaskWorkers

#: Of a time limit, this much is kept for stopping the servers and writing the reports.
ENDING_S = 8


def heading(subject: LockUnderTest) -> str | None:
    """Return the line to print before anything is installed or started. Raises UserError."""
    if subject.spec.search is not None:
        nodes = ", ".join(searched_cluster(subject).node_names())
        return f"{subject.adapter.name} on {nodes}; seed {subject.base.seed}"
    return None if subject.spec.explore is None else f"{subject.adapter.name}; seed {subject.base.seed}"


class Campaign:
    def __init__(
        self, subject: LockUnderTest, folder: RunFolder, jobs: int | None = None, dask: DaskWorkers | None = None
    ) -> None:
        spec = subject.spec
        self.subject = subject
        self.folder = folder
        self.jobs = jobs
        self._dask = dask
        self.began_s = time.monotonic()
        # A period is never repeated without forks, so nothing could show that they are to blame.
        doubts_forks = spec.search is None and subject.forks and "fork" not in subject.adapter.safe_for
        agenda = Agenda(deadline_s=self.began_s + spec.limit_s - ENDING_S)
        self.state = LockTestState(RunLog(forks=doubts_forks), agenda)
        if spec.search is None:
            self.progress = CaseProgress(self.state, explores=spec.explore is not None)
        else:
            self.progress = SearchProgress(self.state, spec.limit_s, lambda: self._searcher)
        #: Whether it must be ended at its first confirmed bug even without `-x`. A searcher stops by itself.
        self.stops_at_first_bug = spec.search is None and spec.explore is not None and not spec.explore.keep_going
        self._server: Service | None = None
        self._executor: CountingExecutor | None = None
        self._searcher: Searcher | None = None

    @property
    def stop_reason(self) -> str:
        if self.stops_at_first_bug:
            return "the search ended at its first bug; --keep-going goes on"
        if self.subject.spec.promises:
            return "an audit stops at its first bug; `fencepost test` looks for more"
        return "-x ended the test early"

    @property
    def server(self) -> str | None:
        """The name and version of the shared server, once it has started."""
        return self._server.serving if self._server else None

    async def run(self) -> None:
        """Add runs to the log until none is left to make. The runner may cancel this at any time."""
        with contextlib.closing(LocalWorkers(one_lock=True)) as local:
            worker.source.set(self._dask or local)
            await (self._run_cases() if self.subject.spec.search is None else self._run_periods())

    async def _run_cases(self) -> None:
        async with contextlib.AsyncExitStack() as stack:
            self._server = await stack.enter_async_context(started(shared_scenario(self.subject), self.folder))
            executor = self._new_executor(self._server)
            if self.subject.may_block and await executor.blocks():
                self.subject = replace(self.subject, cannot_try=True)
            await Scheduler(self.subject, executor, self.state, self.jobs).run(stack.aclose)

    async def _run_periods(self) -> None:
        # This service only identifies the code under test: no period runs on a shared server.
        unstarted = Service(self.subject.base, self.folder)
        executor = self._new_executor(unstarted)
        self.state.omissions.note(*unstarted.notices)
        self._searcher = Searcher(self.subject, executor, self.state, self.began_s)
        await self._searcher.run()

    def _new_executor(self, server: Service) -> CountingExecutor:
        case_directories.record_subject(self.subject.base, self.folder, server)
        self._executor = CountingExecutor(self.subject, self.folder, server, self.jobs)
        self._executor.load.dask = self._dask
        return self._executor

    def conclude(self, *, hurried: bool) -> list[Gap]:
        """Judge the cancelled runs unless `hurried`, and return the reasons why the campaign is incomplete."""
        if self._searcher is not None:
            return self._searcher.conclude(hurried=hurried)
        if self._executor is not None and not hurried:
            for attempt in self._executor.cut_short():
                self.state.log.add_cut_short(attempt)
        shrinking.conclude(self.state.log)
        return []

    def replayable(self, result: LockTestResult, scenario: Scenario) -> LockTestResult:
        """Return the result so far, after giving each of its failures a repro.yaml. Raises OSError."""
        return bug_details.detailed(result, self._searcher, scenario) if self._searcher else result

    def completed(self, result: LockTestResult, scenario: Scenario) -> LockTestResult:
        """Return the result with the details that are known only once all clients have ended."""
        spec = self.subject.spec
        if self._executor is not None:
            result.coverage.extend(self._executor.coverage())
            if spec.search or spec.explore:
                self._executor.store_activity()
        if self._server is not None:
            result.notes.extend(self._server.notices)
        return result if spec.search is None else time_needed.noted_in_search(self.replayable(result, scenario))
