"""Runs a suite's plan sequentially, in parallel or on Dask, and records each run in the journal."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from rich.console import Console

from cluster.plurals import counted
from fencepost import run_or_test
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.suites import dask_workers, local_workers, lock_test_failures
from fencepost.suites.entry_runner import run_entry
from fencepost.suites.journal import Journal
from fencepost.suites.planning import Job, Plan
from fencepost.worker_pools import Engine


def run(
    plan: Plan,
    journal: Journal,
    store: Path,
    console: Console,
    jobs: int = 1,
    engine: Engine | None = None,
    *,
    split_tests: bool = True,
) -> list[Entry]:
    """Run the suite's plan, and return one result entry per planned run. Raises EngineError.

    The entries include runs that finished before a resume and runs that never started. `jobs` is the number of parallel
    local runs. With an `engine`, each of its workers executes one run at a time.
    """
    entries = [replace(done.entry, variant=plan.variant(done.place)) for done in journal.done]
    for done in journal.done:
        plan.skip(done.number, done.place)
        if (test := lock_test_failures.whole_test(done.entry)) is not None:
            plan.tested(done.place, test, resumed=True)
    spent_s = journal.spent_s

    def ended(job: Job, entry: Entry) -> None:
        plan.took(job, entry.seconds)
        if (test := lock_test_failures.test_of(entry)) is not None:
            plan.tested(job.place, test)
        parts = lock_test_failures.split(entry, store) if split_tests else [entry]
        entries.extend(replace(part, variant=plan.variant(job.place)) for part in parts)
        cut_short = entry.run.get("interrupted") and entry.status in (Status.UNKNOWN, Status.HARNESS)
        if entry.status is not Status.NOT_RUN and not cut_short:  # --resume repeats the others
            for part in parts:
                journal.add(job, spent_s(), part)

    def report(job: Job, entry: Entry) -> None:
        ended(job, entry)
        words = f"{job.number:>4}  {entry.status:<10} {entry.seconds:6.1f} s  {entry.name}"
        console.print(words, markup=False, highlight=False)

    if engine is not None:
        interrupted = dask_workers.run(plan, engine, store, spent_s, report)
    elif jobs > 1:
        interrupted = local_workers.run(plan, jobs, store, spent_s, report)
    else:
        interrupted = _run_sequentially(plan, store, console, spent_s, ended)
    journal.interrupted = interrupted
    return [*entries, *_not_run(plan, interrupted=interrupted)]


def _not_run(plan: Plan, *, interrupted: bool) -> Iterator[Entry]:
    for place, one, needs_s in plan.missed():
        late = f"the time budget ran out before this scenario ran; it needs at least {needs_s:.0f} s"
        why = "the suite was interrupted before this scenario ran" if interrupted else late
        variant = ", ".join(filter(None, (plan.variant(place), None if one.seed is None else f"seed {one.seed}")))
        yield Entry(one.file, one.file.stem, Status.NOT_RUN, why, variant=variant)


def _run_sequentially(
    plan: Plan, store: Path, console: Console, spent_s: Callable[[], float], ended: Callable[[Job, Entry], None]
) -> bool:
    """Run the jobs one at a time with their full output. Return whether an interrupt ended the suite early."""
    while (job := plan.next(spent_s())) is not None:
        rest = (
            f", {_minutes(spent_s() / (job.number - 1) * len(plan.left))} to go" if job.number > 1 and plan.left else ""
        )
        console.rule(f"{job.number} of {max(plan.size, job.number)}: {job.entry.file.stem}{rest}", style="dim")
        entry, interrupted = run_entry(job.entry, lambda one: run_or_test.run(one.load(), store, console))
        ended(job, entry)
        if interrupted:
            return True
    return False


def _minutes(seconds: float) -> str:
    return f"about {counted(max(round(seconds / 60), 1), 'minute')}"
