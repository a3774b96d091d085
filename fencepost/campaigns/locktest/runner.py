"""Runs one `fencepost test`: creates its directory, runs its cases and writes its reports."""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import math
import textwrap
import time
from collections.abc import AsyncIterator
from dataclasses import replace
from functools import partial
from pathlib import Path

from rich.console import Console
from rich.text import Text

from cluster import systems, venvs
from cluster.libraries.fork_launcher import shared_launcher
from cluster.systems.server import missing
from fencepost.basics import vocabulary
from fencepost.basics.atomic_files import is_unwritable, unwritable, write_text
from fencepost.basics.exits import Exit, UserError
from fencepost.basics.terminal_escaping import indented
from fencepost.campaigns.locktest import bug_stories
from fencepost.campaigns.locktest.campaign import Campaign, heading
from fencepost.campaigns.locktest.cases.case_scenario import Cause
from fencepost.campaigns.locktest.checkpoints import Checkpoints, FileBugs
from fencepost.campaigns.locktest.judging import confirmation
from fencepost.campaigns.locktest.judging.run_log import RunLog
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.pages import bug_entries, html_report, summary
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.campaigns.locktest.running import case_directories, kept_data
from fencepost.campaigns.locktest.running.case_executor import logged
from fencepost.campaigns.replays.reduction.stored import applies_to
from fencepost.output import terminal
from fencepost.output.console.progress import Status, shown
from fencepost.results.diagnosis import client_traces
from fencepost.results.entries.bug_entry import WIDTH
from fencepost.results.gap import Gap, Kind
from fencepost.results.lock_test import LockTestResult, State, write_test
from fencepost.results.of_test import merged
from fencepost.results.stored_results import write_results
from fencepost.runs import event_loop, host_turn, userns_fork
from fencepost.runs.analysis import record, tables
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.interrupts import Interrupts, end_with_caller, terminable
from fencepost.runs.provenance import code_copy
from fencepost.runs.provenance.tested_code import withheld
from fencepost.runs.store import disk_space, layout
from fencepost.scenario import Scenario, adapters, container_fields, dump, fixed_addresses, schema
from fencepost.scenario.writer import dump_repro
from fencepost.workers.remote.sessions import SILENCE_S_MAX, DaskWorkers
from fencepost.workers.worker_pools import DaskPool, EngineError

#: A case has about 50 open files and sockets.
OPEN_FILES = 16_384
_SEEN, _CONFIRMING = "SEEN ", "; rerunning to confirm"


def run(
    scenario: Scenario,
    store: Path,
    console: Console,
    jobs: int | None = None,
    *,
    keep_going: bool = False,  # noqa: ARG001 (released; all cases run without it)
    tolerance: Tolerance | None = None,
    exit_first: bool = False,
    verbose: bool = False,
    dask: DaskPool | None = None,
    file_bugs: FileBugs | None = None,
    with_summary: bool = True,
) -> tuple[LockTestResult, Outcome]:
    """Run the cases of a scenario with a `test` field, `jobs` at a time, and print the result. Raises UserError.

    With `exit_first`, the test ends at the first confirmed failure that is not tolerated. With `dask`, its workers run
    the cluster cases. A suite passes `file_bugs`. Without `with_summary`, the caller prints the result.
    """
    subject = subject_of(host_turn.with_limits(scenario))
    if dask is not None and userns_fork.is_needed(subject.base):  # a user namespace has no route to the scheduler
        raise UserError(f"--engine needs root with {scenario.system}; or give its nodes as containers, with --compose")

    if dask is not None and subject.base.on_hosts:
        raise UserError("--engine does not apply to SSH hosts, which carry one cluster at a time")

    if (line := heading(subject)) is not None:
        console.print(Text(indented(line)), soft_wrap=True)

    def work() -> tuple[LockTestResult, Outcome]:
        try:
            interrupted = _prepare(subject.base, console, turn)
            # Without a limit, two tests might each hold the threads that the other waits for.
            workers = None if dask is None else DaskWorkers(dask, subject.base, store, SILENCE_S_MAX)
            folder = layout.create(store, subject.base.name)
        except (venvs.InstallError, layout.StoreError, EngineError) as problem:
            raise UserError(str(problem)) from problem
        if workers is not None:
            workers.store = folder.path
        checkpoints = Checkpoints(scenario, folder, file_bugs)
        campaign = Campaign(subject, folder, jobs, workers)
        test = _Test(campaign, tolerance or Tolerance(), checkpoints, exit_first=exit_first)
        test.interrupts.first = interrupted
        with layout.logging_to(folder.log), test.interrupts.deferred(folder.path), event_loop.responsive():
            end_with_caller()
            try:
                with shown(test.progress, console), adapters.pinned():
                    record.write(folder, scenario)
                    schema.write_linked(folder.scenario, dump(scenario))
                    if test.interrupts.first is None:
                        with disk_space.reserved(folder.path):
                            event_loop.run(test.run(console))
                            test.reduce(console)
                    done, outcome = test.write(scenario)
                    if outcome.signal != test.interrupts.first:  # it came during the writing, and must not exit with 0
                        done, outcome = test.write(scenario)
                    client_traces.discard(folder)
                    kept_data.discard_server_data(folder, done)
            except OSError as problem:
                if not is_unwritable(folder.path, problem):
                    raise
                done, outcome = test.unwritten(scenario, unwritable(folder.path, problem))
            if (files := code_copy.left_out(folder, "secrets", "others")) is not None:
                console.print(tables.row("not stored", files), soft_wrap=True)
            if with_summary:
                terminal.show(summary.of(done), console, verbose=verbose)
        return done, outcome

    with contextlib.ExitStack() as turn:
        return userns_fork.run(work) if userns_fork.is_needed(subject.base) else work()


def _prepare(base: Scenario, console: Console, turn: contextlib.ExitStack) -> str | None:
    """Install what the test needs, and reserve its hosts until `turn` is closed.

    Return the name of the signal that interrupted this, if any.
    """
    import resource  # POSIX only; simulated runs import this module too

    if not base.is_deployed and (lacking := missing(systems.create(base.system, None, base.server_version))):
        raise UserError(lacking)
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, OPEN_FILES)), hard))
    try:
        with terminable(), shown(status := Status("preparing the code under test"), console):
            adapters.environment(base, partial(status.say, console))
            container_fields.prepare(base, partial(status.say, console))
            turn.enter_context(host_turn.taken(base, partial(status.say, console)))
            if base.nodes > 1 and not base.on_hosts and fixed_addresses.are_used(base):
                console.print(Text(fixed_addresses.NOTICE))
    except KeyboardInterrupt as interrupt:
        return str(interrupt) or "SIGINT"
    return None


class _Test:
    """Drives a campaign, shows its bugs as they are confirmed, and writes its result."""

    def __init__(self, campaign: Campaign, tolerance: Tolerance, checkpoints: Checkpoints, *, exit_first: bool) -> None:
        self.checkpoints = checkpoints
        self.interrupts = Interrupts()
        self.progress = campaign.progress
        self._campaign = campaign
        self._state = campaign.state
        self._tolerance = tolerance
        self._exit_first = exit_first or campaign.stops_at_first_bug
        #: The reasons why the test ended early or is incomplete.
        self._ended: list[Gap] = []
        #: The message about a full disk, if that ended the test.
        self.shortage: str | None = None
        self._stories = bug_stories.BugStories(campaign.subject, campaign.folder, campaign.jobs)
        #: When the stories must end, and the timeout of the cases, which end sooner if stories follow.
        self._deadline_s = self._state.agenda.deadline_s
        self._timeout: asyncio.Timeout | None = None

    async def run(self, console: Console) -> None:
        interrupts = self.interrupts
        work = asyncio.create_task(self._cases())
        failures = asyncio.create_task(self._show_failures(console, work))
        stop = asyncio.create_task(interrupts.stop.wait())
        stop.add_done_callback(lambda _: work.cancel())
        try:
            await interrupts.over(asyncio.wait_for(work, None))
        except* asyncio.CancelledError:
            if not (interrupts.first or self.shortage or self._ended):
                self._ended.append(Gap(Kind.INCOMPLETE, self._campaign.stop_reason))
        except* Exception as problems:
            failure = logged(problems, "the test")
            self.shortage = self.shortage or disk_space.shortage_in(problems, self._campaign.folder.path)
            if not self.shortage:
                self._ended.append(Gap(Kind.FAILED, f"Fencepost failed: {failure}"))
        finally:
            for task in (failures, stop):
                task.cancel()
        self.progress.doing = "writing the reports"
        if self.shortage:
            self._ended.append(Gap(Kind.FAILED, self.shortage))
        ended_for_a_reason = self._ended or interrupts.first or self._state.omissions.unusable
        if not self._state.agenda.complete and not ended_for_a_reason:
            self._ended.append(Gap(Kind.TOO_LITTLE, "the time was up before the lock's requests had been recorded"))
        # The runs that met a full disk have incomplete histories, and their nodes may have failed because of it.
        self._ended += self._campaign.conclude(hurried=interrupts.hurried or bool(self.shortage))

    async def _show_failures(self, console: Console, work: asyncio.Task[None]) -> None:
        """Print forecasts, and store and print each new bug. Cancel `work` if it cannot or need not go on."""
        log = self._state.log
        printed = set[str | None]()
        known: object = set(), []
        announced = set[str]()
        while True:
            await asyncio.sleep(summary.LIVE_INTERVAL_S)
            if work.cancelling():
                self.progress.doing = "stopping the clients and servers"
            elif shortage := await asyncio.to_thread(disk_space.shortage, self._campaign.folder.path):
                self.shortage = shortage
                work.cancel()
            elif lost := host_turn.lost(self._campaign.subject.base):
                self._ended.append(Gap(Kind.FAILED, f"{lost}; once it is back, `fencepost heal` cleans it"))
                work.cancel()
            elif forecast := self.progress.forecast():
                console.print(Text(forecast))
            causes = confirmation.confirmed_causes(log)
            announced |= {cause.claim for cause in causes}
            _show_unconfirmed(log, announced, console)
            confirmed = causes, [check.name for check in log.basics if check.confirmed]
            if confirmed == known:
                continue
            known = confirmed
            so_far = await self._result_with_only(causes)
            if self.checkpoints.is_due(so_far):
                with contextlib.suppress(OSError):  # the next round notices a full disk
                    replayable = self._campaign.replayable(so_far, self.checkpoints.scenario)
                    await asyncio.to_thread(self.checkpoints.store, replayable)
            for failure in so_far.failures:
                ids = {part.id for part in failure.parts}
                if printed.isdisjoint(ids):
                    summary.show_confirmed(failure, console)
                printed |= ids
            self.progress.bugs = len(so_far.failures)
            self._stories.earlier = self.checkpoints.filed.earlier
            if wanted := self._stories.wanted(so_far, log, self.checkpoints.filed.told):
                untied = len(wanted) if self._stories.earlier else 0
                self._keep(bug_stories.kept_s(self._deadline_s - time.monotonic(), untied))
            if self._exit_first and any(part.tolerated is None for part in so_far.parts):
                work.cancel()
                return

    def _keep(self, seconds: float) -> None:
        """End the cases at least so many seconds before the deadline."""
        agenda, timeout = self._state.agenda, self._timeout
        if timeout is None or (ends := timeout.when()) is None:
            return
        sooner_s = max(0, agenda.deadline_s - (self._deadline_s - seconds))
        with contextlib.suppress(RuntimeError):  # the cases have just ended
            timeout.reschedule(ends - sooner_s)
            agenda.deadline_s -= sooner_s

    def reduce(self, console: Console) -> None:
        """Find the stories of a cluster's bugs in the time that is left. The bugs are stored first."""
        log = self._state.log
        on_cluster = any(run.causes and applies_to(run.attempt.outcome.scenario) for run in log.runs)
        if self.interrupts.first or self.shortage or host_turn.lost(self._campaign.subject.base) or not on_cluster:
            return
        so_far = self._summarize(self._state)
        self.checkpoints.store(self._campaign.replayable(so_far, self.checkpoints.scenario), even_if_known=True)
        self._stories.findings = self.checkpoints.filed.findings
        self._stories.earlier = self.checkpoints.filed.earlier
        wanted = self._stories.wanted(so_far, log, self.checkpoints.filed.told)
        with self.progress.narrated("trying short stories"):
            self._stories.find(
                wanted, self._deadline_s, self.interrupts, lambda line: console.print(Text(indented(line)))
            )
        if shortage := disk_space.shortage(self._campaign.folder.path):
            self.shortage = shortage
            self._ended.append(Gap(Kind.FAILED, shortage))

    async def _result_with_only(self, causes: set[Cause]) -> LockTestResult:
        """Return the result so far, without the violations that still await their confirmation."""
        log = self._state.log
        pending = {run for run in log.runs if run.causes and causes.isdisjoint(run.causes)}
        snapshot = LockTestState(log.without(pending), omissions=self._state.omissions)
        return await asyncio.to_thread(self._summarize, snapshot)  # the cases' timing needs the event loop

    async def _cases(self) -> None:
        """Run the cases until they are done, or the time is up."""
        # Otherwise the first verdict would wait for this import, and every other case waits for that verdict.
        asyncio.get_running_loop().run_in_executor(None, importlib.import_module, "networkx")
        async with (
            _within(self._state.agenda.spare_s) as self._timeout,
            shared_launcher(fork=self._campaign.subject.forks, cover=True),
        ):
            search = self._campaign.subject.spec.search
            if search is not None and search.skip:  # a known bug may show by another move in the last second
                self._keep(min(bug_stories.TIE_S, bug_stories.SHARE * self._state.agenda.spare_s))
            await self._campaign.run()

    def _summarize(self, state: LockTestState) -> LockTestResult:
        subject = self._campaign.subject
        base = subject.base
        own = ", ".join(base.node_names()) if base.system == systems.GENERIC else base.system
        server = self._campaign.server or own
        seconds = time.monotonic() - self._campaign.began_s
        return state.summarize(subject, self._campaign.folder.path, server, seconds, self._ended, self._tolerance)

    def write(self, scenario: Scenario) -> tuple[LockTestResult, Outcome]:
        self.checkpoints.close()
        log = self._state.log
        folder = self._campaign.folder
        signal = self.interrupts.first
        if signal:
            self._ended.append(Gap(Kind.INCOMPLETE, f"{signal} ended the test early"))
        done = self._campaign.completed(self._summarize(self._state), scenario)
        examples = {one.folder for one in (*done.parts, *done.unconfirmed)} | {one.folder for one in done.overlaps}
        bug_entries.store(done, folder.path)
        if (retold := self._stories.applied_to(done)) != done:  # the original runs keep their own entries
            done = self._tolerance.apply_again(done, retold)
            bug_entries.store(done, folder.path)
        for attempt in (*(run.attempt for run in log.runs), *log.repeated_checks.values()):
            if attempt.relative_to(folder.path) in examples:
                is_used = any(run.earlier and run.causes for run in log.runs if run.attempt is attempt)
                case_directories.write_reports(attempt.outcome, on_used_cluster=is_used)
        self._stories.write_reports()
        write_test(folder, done)
        write_text(folder.report, html_report.render(done, folder.path))
        checked = (run.attempt.outcome.results for run in confirmation.representative_runs(log))
        results = merged(done, [results for results in checked if results is not None])
        results = replace(results, warnings=(*results.warnings, *withheld(folder)))
        errors = [*(case.reason for case in done.cases if case.state is State.ERROR), *done.problems]
        failure = errors[0] if done.exit_code == Exit.HARNESS else None
        outcome = Outcome(scenario, folder, results, failure, signal)
        write_results(folder, outcome.to_dict())
        schema.write_linked(folder.repro, dump_repro(scenario))
        return done, outcome

    def unwritten(self, scenario: Scenario, problem: str) -> tuple[LockTestResult, Outcome]:
        """Return the result of a test whose reports cannot be written. Raises UserError unless it has found a bug."""
        if not self.shortage:
            self._ended.append(Gap(Kind.FAILED, problem))
        done = self._summarize(self._state)
        if not done.failures:
            raise UserError(problem)
        return done, Outcome(scenario, self._campaign.folder, merged(done, []), interrupted=self.interrupts.first)


def _show_unconfirmed(log: RunLog, announced: set[str], console: Console) -> None:
    """Print the first violation of each safety claim that is not `announced`, and add the claim there.

    A confirmation may take minutes. One line for each claim is enough, because many cases show the same bug.
    """
    for run in log.runs:
        for cause in run.causes:
            if cause.safety and cause.claim not in announced:
                announced.add(cause.claim)
                what = vocabulary.plain(f"{vocabulary.bug(cause.claim)}: {run.attempt.case.title}")
                what = textwrap.shorten(what, WIDTH - len(_SEEN + _CONFIRMING), placeholder=" ...")
                console.print(Text.assemble((_SEEN, "bold yellow"), indented(what), _CONFIRMING), soft_wrap=True)


@contextlib.asynccontextmanager
async def _within(seconds: float) -> AsyncIterator[asyncio.Timeout]:
    """Cancel the block after `seconds`, which may be infinite, and go on after it."""
    timeout = asyncio.timeout(seconds if math.isfinite(seconds) else None)
    try:
        async with timeout:
            yield timeout
    except TimeoutError:
        if not timeout.expired():
            raise
