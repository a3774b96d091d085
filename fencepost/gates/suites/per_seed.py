"""Fuzzes client libraries with one run for each seed, in the places that cannot keep a server between runs."""

from __future__ import annotations

import math
import time
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

import checker
from checker.parallel import usable_cpus
from checker.verdict import COVERAGE, Verdict
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.fuzzing.simulated.coverage_gaps import RunGaps
from fencepost.campaigns.fuzzing.simulated.fuzz import JobResult, Tally
from fencepost.campaigns.locktest import seeded_runs
from fencepost.campaigns.locktest.cases.case_scenario import Case, Cause
from fencepost.campaigns.locktest.judging import confirmation
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.run_log import Run, RunLog
from fencepost.gates.suites import parallel_runs
from fencepost.gates.suites.parallel_runs import WAITING_PER_CORE
from fencepost.gates.suites.planning import GeneratedEntry as GeneratedEntry
from fencepost.gates.suites.planning import Job
from fencepost.runs.analysis.outcome import Outcome, Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.scenario import Scenario
from fencepost.workers.worker_pools import Processes

#: How long a run is taken to last until one has ended.
FIRST_GUESS_S = 30.0


class Search:
    """A fuzzing search over library scenarios, which runs every scenario with each seed in turn.

    Unless `keep_going` is set, it starts no run after a violation or failure. A run that is cut off has no verdict, so
    with `for_s` only the first starts even if it does not fit.
    """

    def __init__(
        self, scenarios: Sequence[Scenario], seeds: Iterable[int], *, keep_going: bool, for_s: float | None
    ) -> None:
        self.tally = Tally()
        self._number = 0
        cores = usable_cpus()
        #: The default number of parallel runs. A cluster's nodes miss their timeouts on a busy machine.
        self.jobs = max(1, cores // 2) if any(map(seeded_runs.has_cluster, scenarios)) else WAITING_PER_CORE * cores
        self._plans = ((scenario, seed) for seed in seeds for scenario in scenarios)
        #: The runs whose violation a slow machine may explain.
        self._repeats: list[Job] = []
        #: By scenario: the runs with a violation that was not confirmed before them.
        self._logs = defaultdict[str, RunLog](RunLog)
        self._keep_going = keep_going
        self._for_s = for_s
        #: How long the latest runs took.
        self._durations_s = deque([FIRST_GUESS_S], maxlen=self.jobs)

    def next(self, spent_s: float) -> Job | None:
        left_s = math.inf if self._for_s is None else self._for_s - spent_s
        found = bool(self.tally.found or self.tally.failed)
        if (found and not self._keep_going) or left_s <= 0:
            return None
        if self._repeats:
            self._number += 1
            return replace(self._repeats.pop(), number=self._number)
        scenario, seed = next(self._plans, (None, 0))
        if scenario is None:
            return None
        plan = seeded_runs.draw(scenario, seed)
        if self._number and max(self._durations_s) > left_s:
            return None
        self._number += 1
        return Job(self._number, seed, GeneratedEntry(scenario.path or Path(scenario.name), plan=plan), left_s)

    def run(self, jobs: int, store: Path, on_result: Callable[[JobResult, Path | None], object]) -> Tally:
        """Run `jobs` scenarios in parallel, passing each result and its run directory to `on_result`."""
        began = time.monotonic()

        def ended(job: Job, entry: SuiteRun) -> None:
            on_result(self.add(job, entry), entry.folder)

        self.tally.interrupted = parallel_runs.run(
            self, Processes(jobs), store, lambda: time.monotonic() - began, ended
        )
        self.tally.seconds = time.monotonic() - began
        return self.tally

    def add(self, job: Job, entry: SuiteRun) -> JobResult:
        """Count a finished run."""
        self._durations_s.append(entry.seconds)
        ran = _ran(job, entry)
        self.tally.add(ran, twice=False, confirmed=bool(ran.violated) and self._is_confirmed(job, entry))
        return ran

    def _is_confirmed(self, job: Job, entry: SuiteRun) -> bool:
        """Return whether a run's violation is a failure by the rules of every search. If not, plan its repeat."""
        assert entry.folder is not None
        scenario, folder, log = job.entry.load(), RunFolder(entry.folder), self._logs[entry.name]
        outcome = Outcome(scenario, folder, entry.checked, entry.run.get("failure"))
        attempt = Attempt(Case(entry.name, entry.name, scenario), outcome, checker.read(folder.history), entry.seconds)
        causes = {Cause(finding.claim, entry.name): finding for finding in reversed(attempt.violations)}
        is_confirmed = partial(confirmation.is_confirmed, log)
        if not all(map(is_confirmed, causes)):
            log.append(Run(attempt, causes, confirmation.repeated_by(log, attempt, causes)))
        confirmed = any(map(is_confirmed, causes))
        if not (confirmed or attempt.error):
            self._repeats.append(job)
        return confirmed


def _ran(job: Job, entry: SuiteRun) -> JobResult:
    results = entry.checked
    verdict = str(Verdict.worst(claim.verdict for name, claim in results.claims.items() if name != COVERAGE))
    gaps = RunGaps.of(entry.name, entry.results) if results.claims else None
    failure = entry.message if entry.status in (Status.HARNESS, Status.BAD_FILE, Status.NOT_RUN) else None
    return JobResult(
        entry.name, job.place, results.violated, verdict, 0.0, dict(results.coverage), entry.message, failure, gaps=gaps
    )
