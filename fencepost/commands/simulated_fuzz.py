"""The part of `fencepost fuzz` that simulates lockd."""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from rich.console import Console

from cluster import places, systems
from cluster.plurals import counted
from fencepost import scenario as scenarios
from fencepost.basics import vocabulary
from fencepost.basics.exits import UserError
from fencepost.campaigns.fuzzing import summary
from fencepost.campaigns.fuzzing.dispatch import Options, Searched
from fencepost.campaigns.fuzzing.simulated import corpus as corpora
from fencepost.campaigns.fuzzing.simulated import fuzz as fuzzing
from fencepost.campaigns.fuzzing.simulated import fuzz_scheduler
from fencepost.campaigns.fuzzing.simulated.fuzz import Job, JobResult, Tally
from fencepost.commands.app import expect_writable, printer, write_file
from fencepost.commands.simulation_options import engine_named, with_mutant
from fencepost.output import terminal
from fencepost.runs import runner
from fencepost.runs.interrupts import terminable
from fencepost.runs.store import layout
from fencepost.scenario import Scenario, schema
from fencepost.workers import worker_pools

#: This many findings per search are rerun and stored in run directories. For the rest, only the scenario is written.
KEPT_MAX = 20

#: The minimum interval between progress lines.
PROGRESS_S = 2.0


@dataclass(frozen=True, slots=True)
class Guidance:
    """The options that only the simulation has. `shipped` is whether the user named no scenario."""

    guide: bool | None
    corpus: Path | None
    mutant: str | None
    shipped: bool

    def applies(self, options: Options) -> bool:
        by_default = options.seeds is None or self.corpus is not None
        return by_default if self.guide is None else self.guide

    def starting_corpus(self, options: Options) -> list[Scenario]:
        uses_shipped = self.shipped and options.for_s is not None and self.applies(options)
        source = self.corpus or (corpora.shipped() if uses_shipped else None)
        files = corpora.files(source) if source else ()
        return [with_mutant(runner.load(file, place="sim"), self.mutant) for file in files]

    @property
    def saved_corpus(self) -> Path | None:
        """The directory for the best runs. A mutant's runs say nothing about the coverage of lockd."""
        return self.corpus if self.mutant is None else None


def run(loaded: Sequence[Scenario], options: Options, guidance: Guidance, console: Console) -> Searched:
    """Simulate variants of the scenarios, and print the result. Raises UserError."""
    kept = guidance.starting_corpus(options)
    _expect_simulable([*loaded, *kept])
    planned = _jobs(loaded, options, shipped=guidance.shipped)
    workers = engine_named(options.dask, options.jobs)
    reporter = _Reporter(console, options.store)
    minimizer = corpora.CorpusMinimizer()
    if (corpus := guidance.saved_corpus) is not None:
        write_file(corpus, lambda path: path.mkdir(parents=True, exist_ok=True))
        expect_writable(corpora.file_in(corpus, 1))

    def observe(tally: Tally, ran: JobResult) -> None:
        if corpus is not None:
            minimizer.add(ran)
        reporter.observe(tally, ran)

    try:
        with terminable():
            tally = fuzzing.fuzz(
                fuzzing.CoverageGuide(planned, kept) if guidance.applies(options) else planned,
                workers.open,
                workers.width,
                keep_going=options.keep_going,
                for_s=options.for_s,
                observe=observe,
            )
    except worker_pools.EngineError as problem:
        raise UserError(str(problem)) from None
    reporter.line(tally)
    if corpus is not None:
        # A search that ended early or found a bug would lose entries of the corpus.
        is_complete = tally.runs > len(kept) and not (tally.found or tally.failed)
        _save(corpus, minimizer.plans() if is_complete else (), console)
    terminal.show(summary.of(tally, reporter.folders, options.store), console, verbose=options.verbose)
    if console.quiet and not options.as_json:
        print("  ".join([tally.describe(), *reporter.folders]))
    return Searched({**tally.to_dict(), "folders": reporter.folders})


def _expect_simulable(loaded: Iterable[Scenario]) -> None:
    for scenario in loaded:
        if (why := places.unfit("sim", systems.create(scenario.system, scenario.mutant))) is not None:
            raise UserError(f"{scenario.system} cannot be simulated: {why}")


def _jobs(loaded: Sequence[Scenario], options: Options, *, shipped: bool) -> Iterable[Job]:
    if options.seeds is not None:
        return fuzzing.jobs(loaded, options.seeds)
    share = fuzz_scheduler.SHIPPED_SHARE if shipped else fuzz_scheduler.NAMED_SHARE
    return fuzzing.jobs_of(fuzz_scheduler.schedule(loaded, share))


def _save(corpus: Path, best: Sequence[Scenario], console: Console) -> None:
    if best:
        write_file(corpus, lambda path: corpora.write(path, best))
        console.print(f"kept        {counted(len(best), 'run')} in {corpus}", markup=False, soft_wrap=True)
    else:
        console.print(f"unchanged   {corpus}", markup=False, soft_wrap=True)


class _Reporter:
    """Prints a search's progress and findings.

    Each finding is rerun and stored in a run directory immediately, so that it survives if the process is killed.
    """

    def __init__(self, console: Console, folder: Path) -> None:
        self._notify = printer(console)
        self._folder = folder
        self._kept = 0
        #: The run directories of the repeated findings.
        self.folders: list[str] = []
        self._last = 0.0

    def observe(self, tally: Tally, ran: JobResult) -> None:
        """Report one finished run.

        A run with a finding is rerun to store it. Raises KeyboardInterrupt if that rerun is interrupted.
        """
        if time.monotonic() - self._last >= PROGRESS_S:
            self.line(tally)
        if ran.finding:
            what = (
                ("failed", ran.failure) if ran.failure is not None else ("violation", vocabulary.checks(ran.violated))
            )
            self._notify(f"{what[0]:<12}{ran.scenario}, seed {ran.seed}: {what[1]}")
            assert ran.plan is not None
            self._kept += 1
            if self._kept <= KEPT_MAX:
                self._keep(ran.plan)
            else:
                self._write(ran.plan)

    def line(self, tally: Tally) -> None:
        self._last = time.monotonic()
        self._notify(tally.describe())

    def _write(self, plan: Scenario) -> None:
        file = self._folder / layout.folder_name(plan.name) / f"seed-{plan.seed}.yaml"
        try:
            file.parent.mkdir(parents=True, exist_ok=True)
            schema.write_linked(file, scenarios.dump(plan))
        except OSError as problem:
            self._notify(f"not kept    {file}: {problem.strerror or problem}")
        else:
            self._notify(f"written     {file}")

    def _keep(self, plan: Scenario) -> None:
        try:
            # No file describes this variant.
            outcome = runner.run(replace(plan, path=None), self._folder, Console(quiet=True))
        except UserError as problem:  # for example a full store; the printed seed still reproduces the run
            self._notify(f"not kept    {problem}")
        else:
            self.folders.append(str(outcome.folder.path))
            if outcome.signal is not None:
                raise KeyboardInterrupt(outcome.signal)
