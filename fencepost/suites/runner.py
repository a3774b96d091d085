"""One suite from its plan to its summary: runs one after another or side by side, each written down when it ends."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path

from rich.console import Console

from cluster.plurals import counted
from fencepost import launch
from fencepost.executors import Engine
from fencepost.runs.entry import Entry
from fencepost.runs.outcome import Status
from fencepost.suites import lock_tests, remote, workers
from fencepost.suites.journal import Journal
from fencepost.suites.planning import Job, Plan
from fencepost.suites.suite import run_entry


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
    """All runs of the plan, those that the journal has from before included; what an interrupt left out is named.
    `jobs` run side by side here, or as many as the engine has workers. Raises EngineError."""
    entries = [done.entry for done in journal.done]
    for done in journal.done:
        plan.skip(done.number, done.place)
    before_s = journal.done[-1].at_s if journal.done else 0.0
    began = time.monotonic()

    def spent_s() -> float:
        return before_s + time.monotonic() - began

    def ended(job: Job, entry: Entry) -> None:
        plan.took(job, entry.seconds)
        parts = lock_tests.split(entry, store) if split_tests else [entry]
        entries.extend(parts)
        cut_short = entry.run.get("interrupted") and entry.status in (Status.UNKNOWN, Status.HARNESS)
        if entry.status is not Status.NOT_RUN and not cut_short:  # --resume makes the others again
            for part in parts:
                journal.add(job, spent_s(), part)

    def told(job: Job, entry: Entry) -> None:
        ended(job, entry)
        words = f"{job.number:>4}  {entry.status:<10} {entry.seconds:6.1f} s  {entry.name}"
        console.print(words, markup=False, highlight=False)

    if engine is not None:
        interrupted = remote.run(plan, engine, store, spent_s, told)
    elif jobs > 1:
        interrupted = workers.run(plan, jobs, store, spent_s, told)
    else:
        interrupted = _one_after_another(plan, store, console, spent_s, ended)
    journal.interrupted = interrupted
    why = "the suite was interrupted before it" if interrupted else "the time was over before it"
    return [*entries, *(Entry(one.file, one.file.stem, Status.NOT_RUN, why) for one in plan.left)]


def _one_after_another(
    plan: Plan, store: Path, console: Console, spent_s: Callable[[], float], ended: Callable[[Job, Entry], None]
) -> bool:
    """With all that a run shows; whether an interrupt ended it early."""
    while (job := plan.next(spent_s())) is not None:
        rest = (
            f", {_minutes(spent_s() / (job.number - 1) * len(plan.left))} to go" if job.number > 1 and plan.left else ""
        )
        console.rule(f"{job.number} of {max(plan.size, job.number)}: {job.entry.file.stem}{rest}", style="dim")
        entry, interrupted = run_entry(job.entry, lambda one: launch.run(one.load(), store, console))
        ended(job, entry)
        if interrupted:
            return True
    return False


def _minutes(seconds: float) -> str:
    return f"about {counted(max(round(seconds / 60), 1), 'minute')}"
