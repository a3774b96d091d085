"""Runs a suite's plan sequentially, in parallel or on Dask, and records each run in the journal."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

from rich.console import Console
from rich.text import Text

from cluster.plurals import counted
from fencepost.basics.terminal_escaping import indented
from fencepost.campaigns import run_or_test
from fencepost.campaigns.locktest.bug_stories import Shrinker
from fencepost.campaigns.locktest.planning import time_needed
from fencepost.gates.suites import entry_tests, parallel_runs
from fencepost.gates.suites.early_filing import EarlyFiling, NewBugs
from fencepost.gates.suites.entry_runner import run_entry
from fencepost.gates.suites.journal import Journal
from fencepost.gates.suites.planning import Job, Plan
from fencepost.gates.suites.short_budget import ShortBudget
from fencepost.runs.analysis import tables
from fencepost.runs.analysis.outcome import Outcome, Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.interrupts import Interrupts
from fencepost.runs.store import disk_space
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.workers.worker_pools import Engine, Processes


def run(
    plan: Plan,
    journal: Journal,
    store: Path,
    console: Console,
    jobs: int = 1,
    engine: Engine | None = None,
    *,
    filing: EarlyFiling | None = None,
    verbose: bool = False,
) -> list[SuiteRun]:
    """Run the suite's plan, and return one result entry per planned run. Raises EngineError.

    The entries include runs that finished before a resume and runs that never started. `jobs` is the number of parallel
    local runs. With an `engine`, each of its workers executes one run at a time. A full disk ends the suite as
    an interrupt does, and is recorded in `journal.shortage`.
    """
    entries = [replace(done.entry, variant=plan.variant(done.place)) for done in journal.done]
    for done in journal.done:
        plan.skip(done.number, done.place)
        if (test := entry_tests.test_of(done.entry)) is not None:
            plan.tested(done.place, test, resumed=True)
    spent_s = journal.spent_s
    replays_s = plan.kept_s
    budget = ShortBudget(plan, lambda text: console.print(f"warning     {text}", style="yellow", highlight=False))
    budget.check_plan(spent_s())
    new_bugs = NewBugs()
    if filing is not None:
        plan.known_moves = filing.known_moves()

    def ended(job: Job, entry: SuiteRun) -> None:
        plan.took(job, entry.seconds)
        if (test := entry_tests.test_of(entry)) is not None:
            plan.tested(job.place, test)
            budget.tested(job, test)
        entries.append(replace(entry, variant=plan.variant(job.place)))
        if filing is not None and entry.status is Status.VIOLATION:
            new_bugs.note(job.entry, entry, filing.file([entry]), filing.findings)
            plan.known_moves = filing.known_moves()
            plan.kept_s = replays_s + sum(new_bugs.needed_s.values())
        reasons = [entry.message, entry.run.get("failure") or "", *(test.problems if test else ())]
        is_full = any(map(disk_space.is_shortage, reasons)) or disk_space.shortage(store)
        cut_short = (entry.run.get("interrupted") or is_full) and entry.status in (Status.UNKNOWN, Status.HARNESS)
        if entry.status is not Status.NOT_RUN and not cut_short:  # --resume repeats the others
            journal.add(job, spent_s(), entry)
        if is_full and not journal.shortage:
            journal.shortage = f"the disk of {store} is full; free some space, then use --resume"
            raise disk_space.DiskFullError(journal.shortage)

    def report(job: Job, entry: SuiteRun) -> None:
        try:
            ended(job, entry)
        finally:
            words = f"{job.number:>4}  {entry.status:<10} {entry.seconds:6.1f} s  {entry.name}"
            console.print(words, markup=False, highlight=False)

    if journal.interrupted:  # during the replays
        interrupted = True
    elif engine is not None or jobs > 1:
        engine = engine or Processes(jobs)
        interrupted = parallel_runs.run(plan, engine, store, spent_s, report, filing, budget.forecast)
    else:
        interrupted = _run_sequentially(
            plan, partial(_run_aloud, store, console, filing, verbose), console, spent_s, ended, budget
        )
    until = time.monotonic() + plan.left_s(spent_s())
    shrinker = Shrinker(until, Interrupts(), lambda line: console.print(Text(indented(line))), jobs)
    if not interrupted:
        entries = [new_bugs.with_stories(entry, shrinker, store) for entry in entries]
    journal.interrupted = interrupted or shrinker.interrupts.first is not None
    return [*entries, *_not_run(plan, interrupted=interrupted)]


def _not_run(plan: Plan, *, interrupted: bool) -> Iterator[SuiteRun]:
    for place, one, needs_s in plan.missed():
        late = f"the time budget ran out before this scenario ran; it may take {needs_s:.0f} s"
        why = "the suite was interrupted before this scenario ran" if interrupted else late
        variant = ", ".join(filter(None, (plan.variant(place), None if one.seed is None else f"seed {one.seed}")))
        yield SuiteRun(one.file, one.name, Status.NOT_RUN, why, variant=variant)


def _run_aloud(
    store: Path, console: Console, filing: EarlyFiling | None, verbose: bool, planned: SuiteEntry
) -> Outcome:
    """Run an entry with its progress. Unless `verbose`, its result is left to the summary of the suite or audit."""
    return run_or_test.run(
        planned.load(), store, console, file_bugs=filing, with_summary=verbose, summary=verbose, brief=not verbose
    )


def _run_sequentially(
    plan: Plan,
    run_one: Callable[[SuiteEntry], Outcome],
    console: Console,
    spent_s: Callable[[], float],
    ended: Callable[[Job, SuiteRun], None],
    budget: ShortBudget,
) -> bool:
    """Run the jobs one at a time. Return whether the suite ended early."""
    while (job := plan.next(spent_s())) is not None:
        rest = ""
        if job.number > 1 and plan.left:
            minutes = round(spent_s() / (job.number - 1) * len(plan.left) / 60)
            rest = f", about {counted(max(minutes, 1), 'minute')} to go"
        console.print(tables.row(f"{job.number} of {max(plan.size, job.number)}", job.entry.name + rest))
        with time_needed.reported_to(partial(budget.forecast, job)):
            entry, interrupted = run_entry(job.entry, run_one)
        try:
            ended(job, entry)
        except disk_space.DiskFullError:
            return True
        if interrupted:
            return True
    return False
