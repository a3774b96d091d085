"""`fencepost fuzz`: search for violations with many seeds."""

from __future__ import annotations

import itertools
import secrets
import time
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console

from cluster import places, systems
from cluster.plurals import counted
from fencepost import scenario as scenarios
from fencepost import worker_pools
from fencepost.atomic_files import write_text
from fencepost.commands import cluster_fuzz
from fencepost.commands.adapter_options import scenario_or_adapter
from fencepost.commands.app import (
    EPILOG,
    ComposeOption,
    JsonOption,
    QuietOption,
    StoreOption,
    expect_writable,
    make_console,
    print_json,
    write_file,
)
from fencepost.commands.simulation_options import EngineOption, JobsOption, engine_named, seconds, with_mutant
from fencepost.exits import Exit, Finished, UserError
from fencepost.fuzzing import per_seed
from fencepost.fuzzing.per_seed import Search
from fencepost.fuzzing.simulated import corpus as corpora
from fencepost.fuzzing.simulated import fuzz as fuzzing
from fencepost.fuzzing.simulated import fuzz_scheduler, variants
from fencepost.fuzzing.simulated.fuzz import JobResult, Tally
from fencepost.locktest import seeded_runs
from fencepost.report import bug_entry
from fencepost.runs import runner
from fencepost.runs.interrupts import terminable
from fencepost.scenario import Scenario
from fencepost.scenario.lock_test import BUDGET_NS_MIN, SearchSpec
from fencepost.scenario.syntax.value_parsers import SEED_MAX
from fencepost.store import layout

app = typer.Typer()


#: This many findings per search are rerun and stored in run directories. For the rest, only the scenario is written.
KEPT_MAX = 20

#: A new seed is below this, so that it is easy to copy.
FRESH_SEEDS = 10**6

#: The minimum interval between progress lines.
PROGRESS_S = 2.0


@app.command(epilog=EPILOG)
def fuzz(
    scenarios: Annotated[
        list[Path] | None,
        typer.Argument(metavar="SCENARIO...", help="Scenario files or adapters. Default: the shipped lockd scenarios."),
    ] = None,
    seeds: Annotated[str | None, typer.Option(metavar="A..B", help="The range of seeds, inclusive.")] = None,
    for_: Annotated[
        str | None, typer.Option("--for", metavar="DURATION", help="Try new seeds for this long, such as 10m.")
    ] = None,
    seed: Annotated[
        int | None, typer.Option(min=0, max=SEED_MAX, help="With --for, the seed for real servers. Default: a new one.")
    ] = None,
    jobs: JobsOption = None,
    engine: EngineOption = None,
    guide: Annotated[
        bool | None,
        typer.Option("--guide/--no-guide", help="In every second run, mutate a run that reached new coverage."),
    ] = None,
    corpus: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="Start from the scenarios in this directory, and save the best ones there."),
    ] = None,
    keep_going: Annotated[bool, typer.Option("--keep-going", help="Continue after a violation or failure.")] = False,
    mutant: Annotated[
        str | None, typer.Option(metavar="NAME", help="Test this mutant, a lockd with a deliberate bug.")
    ] = None,
    sequences: Annotated[
        bool, typer.Option("--sequences", help="Search a library's sequences of actions, even if it has a cluster.")
    ] = False,
    compose: ComposeOption = None,
    folder: StoreOption = Path("store"),
    quiet: QuietOption = False,
    as_json: JsonOption = False,
) -> None:
    """Search for violations with many seeds.

    Each seed runs a simulated variant of the scenario, with random sizes, leases and faults. A violating seed is rerun
    at once and stored in a run directory, with a YAML file for `repro` and `shrink`. The exit code is that of the worst
    run, or 3 if no run reached the minimum coverage. Ctrl-C stops the search and reports the violations so far; without
    any, the verdict is unknown.

    A library runs in real time: first the cases of `test`, and then random sequences of actions and faults, above all
    like those that reached new lines. A bug is reduced to its fewest actions. --seeds gives 20 sequences for each seed.

    Clusters, such as a Compose project, keep running under load while one node fault follows the other. A bug is then
    reduced to the fewest kinds of fault. There, --seeds gives one period of 20 s for each seed.

    With --for, part of the time goes to short variants whose workload, faults and settings are all random, and every
    second run mutates an earlier one that reached new coverage in the nodes. With --seeds, this guidance needs --guide
    or --corpus. Without scenarios or --corpus, a guided search starts from the shipped corpus.
    """
    console = make_console(as_json, quiet=quiet)
    if (seeds is None) == (for_ is None):
        raise UserError("give either --seeds A..B or --for DURATION")
    try:
        chosen = None if seeds is None else variants.seeds_of(seeds)
    except ValueError as problem:
        raise UserError(f"--seeds: found {seeds!r}; expected {problem}") from None
    if seed is not None and chosen is not None:
        raise UserError("give either --seed or --seeds")
    if compose and not scenarios:
        raise UserError("--compose needs an adapter")
    given = [scenario_or_adapter(path, compose) for path in scenarios or ()]
    loaded = [with_mutant(one, mutant) for one in given or fuzz_scheduler.shipped()]
    if corpus is not None and (guide is False or any(one.library is not None for one in loaded)):
        raise UserError("--corpus is for guided simulations; it cannot be used with --no-guide or a library scenario")
    if any(one.library is not None for one in loaded):
        if others := [one.name for one in loaded if one.library is None]:
            raise UserError(
                f"{', '.join(others)}: simulated scenarios cannot be fuzzed together with library scenarios"
            )
        for_s = None if for_ is None else seconds("--for", for_)
        if seed is None:
            seed = secrets.randbelow(FRESH_SEEDS) if chosen is None else chosen[0]
        if all(map(seeded_runs.is_searched_whole, loaded)):
            spec = SearchSpec(periods=None if chosen is None else len(chosen), keep_going=keep_going)
            each_ns = None if for_s is None else max(BUDGET_NS_MIN, round(for_s / len(loaded)) * 10**9)
            searches = [seeded_runs.search(one, seed, each_ns, spec, sequences=sequences) for one in loaded]
            raise Finished(cluster_fuzz.run(searches, folder, console, jobs, engine, as_json=as_json))
        console.print(f"seed        {seed}", highlight=False)
        numbers = itertools.count(seed) if chosen is None else chosen
        search = per_seed.Search(loaded, numbers, keep_going=keep_going, for_s=for_s)
        raise Finished(_libraries(search, jobs, console, folder, as_json=as_json))
    if sequences:
        raise UserError("--sequences needs an adapter or a library scenario")
    if seed is not None:
        raise UserError("--seed is for real servers; a simulation takes --seeds")
    guided = (seeds is None or corpus is not None) if guide is None else guide
    source = corpus or (corpora.shipped() if guided and for_ is not None and not scenarios else None)
    kept = [with_mutant(runner.load(file, place="sim"), mutant) for file in (corpora.files(source) if source else ())]
    for one in (*loaded, *kept):
        if (why := places.unfit("sim", systems.create(one.system, one.mutant))) is not None:
            raise UserError(f"{one.system} cannot be simulated: {why}")
    share = fuzz_scheduler.NAMED_SHARE if scenarios else fuzz_scheduler.SHIPPED_SHARE
    planned = (
        fuzzing.jobs_of(fuzz_scheduler.schedule(loaded, share)) if chosen is None else fuzzing.jobs(loaded, chosen)
    )
    reporter = _Reporter(console, folder)
    where = engine_named(engine, jobs)
    minimizer = corpora.CorpusMinimizer()
    if corpus is not None and mutant is None:
        write_file(corpus, lambda path: path.mkdir(parents=True, exist_ok=True))
        expect_writable(corpora.file_in(corpus, 1))

    def observe(tally: Tally, ran: JobResult) -> None:
        if corpus is not None:
            minimizer.add(ran)
        reporter.observe(tally, ran)

    try:
        with terminable():
            tally = fuzzing.fuzz(
                fuzzing.CoverageGuide(planned, kept) if guided else planned,
                where.open,
                where.width,
                keep_going=keep_going,
                for_s=None if for_ is None else seconds("--for", for_),
                observe=observe,
            )
    except worker_pools.EngineError as problem:
        raise UserError(str(problem)) from None
    _show_bugs(reporter.folders, folder, console)
    _show_gaps(tally, console)
    reporter.line(tally)
    if corpus is not None and mutant is None:
        # Do not overwrite the corpus after a search that ended early or found a bug, which would lose entries.
        if tally.runs > len(kept) and not (tally.found or tally.failed) and (best := minimizer.plans()):
            write_file(corpus, lambda path: corpora.write(path, best))
            console.print(f"kept        {counted(len(best), 'run')} in {corpus}", markup=False, soft_wrap=True)
        else:
            console.print(f"unchanged   {corpus}", markup=False, soft_wrap=True)
    if tally.interrupted:
        console.print(f"interrupted after {counted(tally.runs, 'run')}; the search is incomplete")
    if as_json:
        print_json({**tally.to_dict(), "folders": reporter.folders})
    elif quiet:
        print("  ".join([tally.describe(), *reporter.folders]))
    raise Finished(tally.exit)


def _libraries(search: Search, jobs: int | None, console: Console, folder: Path, *, as_json: bool) -> Exit:
    folders = []

    def told(ran: JobResult, where: Path | None) -> None:
        folders.append(str(where))
        kind = "failed" if ran.failure is not None else "violation" if ran.violated else "nothing"
        line = f"{kind:<12}{ran.scenario}, seed {ran.seed}: {ran.message}  {where}"
        console.print(line, markup=False, highlight=False, soft_wrap=True)

    tally = search.run(jobs or search.jobs, folder, told)
    _show_bugs(folders, folder, console)
    _show_gaps(tally, console)
    if as_json:
        print_json({**tally.to_dict(), "folders": folders})
    else:
        print(search.describe())
    return tally.exit


def _show_bugs(runs: list[str], store: Path, console: Console) -> None:
    """Print the stored entries of the runs, each once. Without a known mistake, the faults tell entries apart."""
    bugs: dict[object, bug_entry.BugEntry] = {}
    for run in runs:
        for entry in bug_entry.read(Path(run)):
            replay = bug_entry.replay_command(entry.id or run, store)
            bugs.setdefault((entry.fix or (entry.claim, entry.when), entry.where[:1]), entry.shown_with(replay=replay))
    for number, entry in enumerate(bugs.values(), 1):
        bug_entry.show(["", *entry.lines(f"{number}. "), ""], console)


def _show_gaps(tally: Tally, console: Console) -> None:
    for line in tally.gaps.lines():
        console.print(line, style="yellow", markup=False, highlight=False, soft_wrap=True)


class _Reporter:
    """Prints a search's progress and findings.

    Each finding is rerun and stored in a run directory immediately, so that it survives if the process is killed.
    """

    def __init__(self, console: Console, folder: Path) -> None:
        self._console = console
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
            what = ("failed", ran.failure) if ran.failure is not None else ("violation", ", ".join(ran.violated))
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
            write_text(file, scenarios.dump(plan))
        except OSError as problem:
            self._notify(f"not kept    {file}: {problem.strerror or problem}")
        else:
            self._notify(f"written     {file}")

    def _keep(self, plan: Scenario) -> None:
        try:
            # No file describes this variant.
            outcome = runner.run(replace(plan, path=None), self._folder, self._console)
        except UserError as problem:  # for example a full store; the printed seed still reproduces the run
            self._notify(f"not kept    {problem}")
        else:
            self.folders.append(str(outcome.folder.path))
            if outcome.signal is not None:
                raise KeyboardInterrupt(outcome.signal)

    def _notify(self, line: str) -> None:
        self._console.print(line, markup=False, highlight=False, soft_wrap=True)
