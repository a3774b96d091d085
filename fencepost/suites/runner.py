"""One suite from its plan to its summary: runs one after another or side by side, each written down when it ends."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from rich.console import Console

from cluster.plurals import counted
from fencepost.executors import Engine
from fencepost.findings import accepted, folder
from fencepost.findings.finding import Finding, State
from fencepost.runs import runner
from fencepost.runs.entry import Entry
from fencepost.runs.outcome import Status
from fencepost.suites import remote, sanity_checks, workers
from fencepost.suites.journal import Journal
from fencepost.suites.planning import Job, Plan
from fencepost.suites.suite import Summary, run_entry

logger = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Found:
    """What a night says of findings: those that showed, by the place of the entry, and all that it could have shown."""

    shown: dict[int, Finding]
    known: Sequence[Finding]
    accepted: frozenset[str]

    def state(self, finding: Finding) -> State:
        return State.ACCEPTED if finding.id in self.accepted else finding.state

    @property
    def new(self) -> list[Finding]:
        """Once each, in the order in which they showed."""
        found = {finding.id: finding for finding in self.shown.values() if self.state(finding) is State.NEW}
        return list(found.values())


def run(
    plan: Plan, journal: Journal, store: Path, console: Console, jobs: int = 1, engine: Engine | None = None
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
        entries.append(entry)
        if entry.status is not Status.NOT_RUN:
            journal.add(job, spent_s(), entry)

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
        entry, interrupted = run_entry(job.entry, lambda one: runner.run(one.load(), store, console))
        ended(job, entry)
        if interrupted:
            return True
    return False


def _minutes(seconds: float) -> str:
    return f"about {counted(max(round(seconds / 60), 1), 'minute')}"


def concluded(
    name: str, entries: Sequence[Entry], findings: Path, accepted_file: Path | None, *, only_new: bool
) -> tuple[Summary, Found]:
    """The suite's summary, and its findings, which are written down. With `only_new` a violation that is known counts
    for nothing; an accepted one never does. Where they can't be written all are new. Raises ScenarioError."""
    decided = {} if accepted_file is None else accepted.load(accepted_file)
    now = datetime.now(UTC)
    tonight = now.strftime("%Y-%m-%dT%H:%M:%SZ")
    try:
        shown = folder.update(findings, entries, tonight)
    except OSError as problem:
        logger.warning("%s: findings can't be kept: %s", findings, problem)
        shown = {}
    # Of scenarios that are no part of this suite it says nothing.
    known = [finding for finding in folder.load(findings) if finding.nights[-1].time == tonight]
    found = Found(shown, known, frozenset(accepted.of(known, decided, now.date())))
    marked = list(entries)
    for place, finding in shown.items():
        state = found.state(finding)
        if state is State.ACCEPTED or (only_new and state is not State.NEW):
            marked[place] = replace(entries[place], known=finding.id)
    return Summary(name, tuple(marked), tuple(sanity_checks.doubts(entries))), found


def red(findings: Path) -> set[str]:
    """Names of the scenarios that showed a finding lately, which is worth more runs than what never does."""
    return {
        name for finding in folder.load(findings) if finding.state is not State.RESOLVED for name in finding.scenarios
    }
