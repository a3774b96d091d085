"""Runs a test's cases. `next_cases` chooses them from the two plans, and `Load` says when there is room for one.

1. On a user's own replicated service, the traces and the required node faults run before all other cases. If those
   faults mostly wait for a lease, the others start once the first failover is measured.
2. If no cluster can run beside the shared server, as with fixed addresses, the two take turns: the server makes way for
   the required faults, returns for the request cases, and then leaves the rest of the time to the clusters.
3. A `quiet` job runs alone, once no better job is left or `time_limit` admits no other.

The scheduler adds every run to the `RunLog`, and judges none. If the basic checks contradict a promise, the cases start
over under the observed behaviour, because their scripts and their verdicts both depend on the promises. Of the earlier
runs, those remain that are suspect under that behaviour too.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import statistics
from collections.abc import Iterable, Sequence
from dataclasses import replace

from checker.claims import mutual_exclusion
from checker.promises import OF_SEVERAL, missing
from cluster.libraries.fork_launcher import shared_launcher
from fencepost.campaigns.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.campaigns.locktest.cases import basic_check_cases
from fencepost.campaigns.locktest.clusters.cases import Plan, with_store_or_peers
from fencepost.campaigns.locktest.judging import confirmation
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest, needs_namespaces
from fencepost.campaigns.locktest.planning import machine_gaps
from fencepost.campaigns.locktest.planning.cluster_plan import ClusterPlan
from fencepost.campaigns.locktest.planning.forecast import Forecast
from fencepost.campaigns.locktest.planning.next_cases import (
    STARVED,
    Done,
    Job,
    Value,
    next_cases,
    undecided_for_lack_of_cpu,
)
from fencepost.campaigns.locktest.planning.request_plan import RequestPlan
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.campaigns.locktest.planning.time_limit import TimeLeft
from fencepost.campaigns.locktest.running.case_executor import Executor, logged
from fencepost.campaigns.locktest.running.load import CLUSTER_TICK_S
from fencepost.campaigns.locktest.running.shared_server import ServerState, SharedServer, Stop
from fencepost.findings.example import BASIC_CHECKS
from fencepost.runs.analysis.outcome import Outcome

#: So many cases show how long one takes under the present load.
LATEST_CASES = 10


class Scheduler:
    def __init__(
        self, subject: LockUnderTest, executor: Executor, state: LockTestState, jobs: int | None = None
    ) -> None:
        self._subject = subject
        self._executor = executor
        self._state = state
        self._jobs = jobs
        self._load = executor.load
        self._agenda = state.agenda
        self._requests = RequestPlan(subject, executor, state)
        base = None if subject.spec.explore else with_store_or_peers(subject)  # a cluster has a search of its own
        plan = None if base is None else Plan(subject, base)
        if subject.spec.explore is None:
            machine_gaps.record(subject, plan, state.omissions)
        self._clusters = None if plan is None else ClusterPlan(plan, executor, state)
        # A local server's namespaces end with it, and would take the processes of other clusters along.
        self._overlap = jobs != 1 and (subject.base.deployment is not None or not needs_namespaces(subject.base))
        #: The time that is kept for the cluster cases if they have to run after the others.
        self._reserved_s = self._half_of_the_time_s()
        #: Whether a run has lacked CPU.
        self._starved = False
        self._used_a_cluster = False
        self._forecast = Forecast(state.agenda)
        #: Whether the basic checks have yet to start.
        self._unchecked = any(map(subject.spec.selects, ("try", BASIC_CHECKS))) and not state.log.basics
        self._done: list[Done] = []
        self._running: dict[asyncio.Task[None], Job] = {}
        self._basics: asyncio.Task[None] | None = None
        self._server = SharedServer(executor, None)

    def _half_of_the_time_s(self) -> float:
        return self._agenda.spare_s / 2 if self._subject.spec.budget_ns else 0

    async def run(self, stop_server: Stop | None = None) -> None:
        """Run all cases. `stop_server` is called once the shared server is no longer needed, or is in the way."""
        server = SharedServer(self._executor, stop_server)
        try:
            await self._run_all(server)
        finally:
            await server.stop()

    async def _run_all(self, server: SharedServer) -> None:
        subject = self._subject
        state = self._state
        self._server = server
        try:
            async with asyncio.TaskGroup() as group:
                await self._dispatch(group)
        finally:
            self._agenda.needed_s = None  # or the end of the test would be announced as a change of plan
            self._note_lack_of_cpu()
            if self._clusters:
                await self._clusters.close()
        if (observed := self._observed()) is not subject:
            promises = self._executor.promises = observed.promises
            kept = {run for run in state.log.runs if run.attempt.is_suspect_under(promises, observed.base.checks)}
            state.log.remove(set(state.log.runs) - kept)
        elif confirmation.forks_differ(state.log):
            observed = replace(subject, spec=replace(subject.spec, fork=False))
            confirmation.distrust_forks(state.log)
            self._load.stop_forking()
        else:
            return
        state.omissions.start_over()
        self._agenda.clear()
        async with contextlib.nullcontext() if observed.forks else shared_launcher(fork=False):
            if not server.runs:
                await server.resume()
            await Scheduler(observed, self._executor, state, self._jobs)._run_all(server)

    def _note_lack_of_cpu(self) -> None:
        """Tell the user whether the test's own load may be why cases have no result."""
        jobs = undecided_for_lack_of_cpu(self._done, self._state.log)
        if crowded := ", ".join(job.name for job in jobs if not job.quiet):
            self._state.omissions.note(
                f"these cases lacked CPU, and were not repeated alone: {crowded}; allow more time, or use fewer --jobs"
            )
        if alone := ", ".join(job.name for job in jobs if job.quiet):
            self._state.omissions.note(
                f"these cases lacked CPU even when they ran alone: {alone}; stop other programs, or use more cores"
            )

    def _observed(self) -> LockUnderTest:
        subject = self._subject
        promises = replace(self._subject.promises, **self._state.log.observed)
        if promises == subject.promises:
            return subject
        claims = dict.fromkeys((*subject.base.checks, mutual_exclusion.CLAIM, *OF_SEVERAL))
        checks = (one for one in claims if not missing(one, promises))
        # Each run sizes its waits by its own scenario, and so does its replay.
        factor = self._state.log.observed.get("expiry_factor", subject.base.expiry_factor)
        base = replace(subject.base, checks=tuple(checks), expiry_factor=factor)
        return replace(subject, promises=promises, base=base)

    async def _dispatch(self, group: asyncio.TaskGroup) -> None:
        while True:
            waiting = self._choose()
            contradicted = self._observed() is not self._subject
            starts_over = contradicted or confirmation.forks_differ(self._state.log)
            if contradicted:
                waiting = []
            elif starts_over:
                # Before the cases start over, reruns have to show which failures the forks explain.
                waiting = [job for job in waiting if job.question not in (None, STARVED)]
            if self._basics_are_due():
                self._unchecked = False
                self._basics = group.create_task(self._check_basics())
            if not starts_over and await self._switch_server(self._in_time(waiting)):
                continue
            if not await self._run_until_one_ends(group, waiting):
                return

    def _basics_are_due(self) -> bool:
        if not self._unchecked:
            return False
        if self._requests.works:
            return True
        # A lock that wrongly promises to outlast its lease has two holders in the very first case.
        may_expire = self._state.omissions.unusable and self._subject.promises.lease != "ends"
        return bool(may_expire) and any(cause.safety for cause in confirmation.by_cause(self._state.log))

    async def _switch_server(self, waiting: Sequence[Job]) -> bool:
        """Stop the shared server if no case needs it now, or resume it if one does. Return whether that was done."""
        server = self._server
        due = self._due(waiting)
        if server.runs:
            if self._basics is not None or _need_shared_server(self._running.values()):
                return False
            if _need_shared_server(waiting if self._can_overlap() else due):
                return False
            await server.stop(resumes=_need_shared_server(waiting))
            return True
        if server.state is ServerState.SUSPENDED and _need_shared_server(due) and not self._running:
            assert self._clusters is not None
            self._agenda.waiting_for = "the servers to start"
            await self._clusters.clear()
            await server.resume()
            self._reserved_s = self._half_of_the_time_s()
            return True
        return False

    def _can_overlap(self) -> bool:
        """Return whether a cluster can run beside the shared server."""
        return self._overlap and self._clusters is not None and self._clusters.limit_beside_server > 0

    def _due(self, waiting: Sequence[Job]) -> Sequence[Job]:
        """Return the jobs that need not wait for a required fault. Request cases wait for its end."""
        if self._subject.spec.promises:
            # An audit's test has no time limit and ends at its first bug, so the cheap cases come first.
            return [job for job in waiting if not job.on_cluster and job.value < Value.QUIET] or waiting
        elsewhere = self._load.dask is not None and self._can_overlap()
        can_go_first = self._can_overlap() or self._server.can_stop
        if elsewhere or not can_go_first:
            return waiting
        if any(map(self._goes_first, waiting)):
            return [job for job in waiting if job.value <= Value.REQUIRED]
        if any(map(self._goes_first, self._running.values())):
            return [job for job in waiting if job.value <= Value.REQUIRED or job.on_cluster]
        return waiting

    def _goes_first(self, job: Job) -> bool:
        leaves_cpu = self._subject.expires_slowly and self._can_overlap() and job.value is not Value.URGENT
        return job.required and not leaves_cpu

    async def _run_until_one_ends(self, group: asyncio.TaskGroup, waiting: list[Job]) -> bool:
        """Start waiting jobs as room appears, until a task ends. Return False if there is nothing to wait for."""
        tasks: list[asyncio.Task[None]] = []
        time = asyncio.get_running_loop().time
        jobs: list[Job] = []
        chosen_s = -math.inf
        before = len(waiting)
        while not any(task.done() for task in tasks):
            # The room changes with each tick. The choice among hundreds of jobs changes only with a start, or slowly.
            if time() - chosen_s >= CLUSTER_TICK_S:
                chosen_s = time()
                jobs = self._startable(waiting)
                before = len(waiting)
                self._start_cluster_case(group, jobs, waiting)
            self._start_request_cases(group, jobs, waiting)
            if len(waiting) < before:
                chosen_s = -math.inf
            tasks = [*self._running, *filter(None, [self._basics])]
            if not tasks:
                return False
            self._agenda.waiting_for = self._cause_of_wait()
            await self._load.wait(tasks)
        self._running = {task: job for task, job in self._running.items() if not task.done()}
        if self._basics is not None and self._basics.done():
            self._basics = None
        return True

    def _cause_of_wait(self) -> str:
        if self._clusters and self._clusters.pool.booting >= max(1, len(self._running)):
            return "a cluster to start"
        return "" if self._running else "the basic checks"

    def _choose(self) -> list[Job]:
        """Return the jobs that wait, the best first."""
        planned, waiting = self._plan()
        # A run that was too short showed too little, so its case is left out unless the repeat fits.
        self._agenda.open |= {job.name: job.case for job in waiting if job.outdated and not job.confirms}
        self._forecast.update(planned, waiting, self._running.values())
        return waiting

    def _plan(self) -> tuple[list[Job], list[Job]]:
        """Let the plans react to the runs so far. Return all planned jobs, and those that are worth starting."""
        requests = self._requests
        running = list(self._running.values())
        while True:
            before = [*requests.jobs.values()], requests.works
            planned = [*requests.jobs.values()]
            if self._clusters and requests.works:
                planned += self._clusters.jobs()
            waiting = next_cases(planned, self._done, running, self._state.log, self._agenda.spare_s)
            requests.advance({job.name for job in (*waiting, *running) if job.question != STARVED})
            self._done = [one for one in self._done if one.job.on_cluster or one.job.name in requests.jobs]
            if ([*requests.jobs.values()], requests.works) == before:  # nothing new was planned
                return planned, waiting

    def _in_time(self, waiting: Sequence[Job]) -> list[Job]:
        spare_s = self._agenda.spare_s
        boot_s = self._clusters.pool.boot_s if self._clusters else 0
        if self._server.state is ServerState.STOPPED:
            requests_s = 0.0
        elif self._server.state is ServerState.SUSPENDED:
            requests_s = spare_s - 2 * boot_s  # a new server must have time to be of use
        elif not self._can_overlap() and any(job.on_cluster for job in waiting):
            requests_s = spare_s - self._reserved_s
        else:
            requests_s = spare_s
        time_left = TimeLeft(spare_s, requests_s, boot_s, self._starved, self._used_a_cluster, self._overhead_s())
        return time_left.fitting(waiting)

    def _overhead_s(self) -> float:
        """Return how much longer than planned the latest request cases of a user's own replicated service took."""
        if self._clusters is None or not self._subject.base.is_deployed:
            return 0
        latest = [one for one in self._done if not one.job.on_cluster][-LATEST_CASES:]
        return statistics.fmean([max(0, one.run.attempt.seconds - one.job.seconds) for one in latest] or [0])

    def _startable(self, waiting: Sequence[Job]) -> list[Job]:
        """Return the jobs that may start now if the machine has room."""
        running = self._running.values()
        if any(job.quiet for job in running):
            return []
        jobs = self._placeable(self._due(self._in_time(waiting)))
        if jobs and jobs[0].quiet:
            return [] if running or self._basics else jobs[:1]
        return [job for job in jobs if not job.quiet]

    def _placeable(self, jobs: Sequence[Job]) -> list[Job]:
        """Return the jobs that can run while the shared server is in its present state."""
        if self._server.runs:
            return [job for job in jobs if self._can_overlap() or not job.on_cluster]
        if _need_shared_server(jobs):
            return []  # the server resumes when the running clusters are done
        return list(jobs)

    def _start_cluster_case(self, group: asyncio.TaskGroup, jobs: Sequence[Job], waiting: list[Job]) -> None:
        """Start one of the `jobs` on a cluster if there is room, and remove it from `waiting`."""
        if self._clusters is None:
            return
        clusters = sum(job.on_cluster for job in self._running.values())
        ready = [job for job in jobs if job.on_cluster and self._is_free(job)]
        if (chosen := self._clusters.admit(ready, clusters, beside_server=self._server.runs)) is not None:
            self._start(group, chosen, waiting)
            self._used_a_cluster = True

    def _start_request_cases(self, group: asyncio.TaskGroup, jobs: Sequence[Job], waiting: list[Job]) -> None:
        """Start the best of the other `jobs` for which there is room, and remove them from `waiting`."""
        clusters = sum(job.on_cluster for job in self._running.values())
        for job in (one for one in jobs if not one.on_cluster):
            if not self._load.has_room(len(self._running) - clusters, clusters, urgent=_is_awaited(job)):
                return
            if self._is_free(job):
                self._load.starting.add(job.case.name)
                self._start(group, job, waiting)

    def _is_free(self, job: Job) -> bool:
        return job.confirms is None or all(one.question != job.question for one in self._running.values())

    def _start(self, group: asyncio.TaskGroup, job: Job, waiting: list[Job]) -> None:
        waiting[:] = [one for one in waiting if one.name != job.name]
        self._forecast.begin(job)
        self._running[group.create_task(self._run(job))] = job

    async def _run(self, job: Job) -> None:
        self._state.log.begin(job.case.name, job.confirms)
        self._executor.confirms_apart = self._starts_sooner_than_cases_end()
        try:
            if job.quiet and self._clusters:
                await self._clusters.clear(spared_for=job)
            done = await (self._clusters if job.on_cluster and self._clusters else self._requests).run(job)
        except Exception as problem:
            outcome = Outcome(job.case.scenario, self._executor.folder, None, logged(problem, job.name))
            done = Done(job, self._state.log.add(Attempt(job.case, outcome, None, 0), confirms=job.confirms), job.case)
        finally:
            self._load.starting.discard(job.case.name)
        if done is not None:
            self._done.append(done)
            self._forecast.end(job)
            self._starved |= done.lacked_cpu
            if job.name in self._agenda.open or not job.case.generated:
                self._agenda.close(job.name)
            if not job.on_cluster and job.confirms is None:
                self._requests.new[job.name] = done.run

    def _starts_sooner_than_cases_end(self) -> bool:
        """Return whether further servers are known to start beside the shared one, and within a slow expiry."""
        if self._clusters is None or self._load.dask is not None or self._subject.base.deployment is None:
            return False
        is_quick = 0 < self._clusters.pool.boot_s < 2 * self._subject.expiry_s(self._subject.lease_s)
        return self._subject.expires_slowly and self._can_overlap() and is_quick

    async def _check_basics(self) -> None:
        self._state.omissions.select()
        for is_repeat in (False, True):
            try:
                async with shared_launcher(fork=False) if is_repeat else contextlib.nullcontext():
                    answers = await self._executor.basics()
            except Exception as problem:
                answers = [CheckResult("a free lock", logged(problem, "try"), CheckStatus.UNKNOWN)]
                if is_repeat:  # a round that says nothing about the lock must not confirm the first one's failures
                    return
            self._state.log.add_basics(answers)
            if all(one.mark in (CheckStatus.FINE, CheckStatus.NOTE) for one in answers):
                return
            await self._repeat_failed_checks()

    async def _repeat_failed_checks(self) -> None:
        """Run each failed check's calls as a case. That precedes the second round, so no failure lacks its cause."""
        for check in self._state.log.basics:
            if not check.answer.calls or check.answer.tried in self._state.log.repeated_checks:
                continue
            if check.answer.promise:  # all cases are about to start over, which must not wait
                continue
            async with shared_launcher(fork=False, trace=True):
                case = basic_check_cases.case(self._subject, check.name, check.answer)
                self._state.log.repeated_checks[check.answer.tried] = await self._executor.run(case)


def _is_awaited(job: Job) -> bool:
    return job.value is Value.URGENT and (job.question is None or job.confirms is not None)


def _need_shared_server(jobs: Iterable[Job]) -> bool:
    return not all(job.on_cluster for job in jobs)
