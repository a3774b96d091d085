"""`fencepost shrink`: minimize a failing scenario."""

from __future__ import annotations

import logging
import time
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console

import checker
from checker import CLAIMS, Finding, Options
from checker.history import Event
from cluster import places, systems
from fencepost.basics import vocabulary
from fencepost.basics.atomic_files import write_text
from fencepost.basics.exits import Exit, Finished, UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns import replays
from fencepost.campaigns.replays.reduction.stored import applies_to
from fencepost.campaigns.shrinking import candidates as simpler
from fencepost.campaigns.shrinking import shrink as shrinking
from fencepost.campaigns.shrinking.real_nodes import SHRINKING, Trials
from fencepost.commands import bug_ids, shrink_to_story
from fencepost.commands.app import EPILOG, QuietOption, StoreOption, expect_writable, make_console, write_file
from fencepost.commands.simulation_options import JobsOption, MutantOption, duration_ns, engine_named, with_mutant
from fencepost.output.report import operation_diagram, picture_svg
from fencepost.results.entries import bug_entry, explanation, run_entries
from fencepost.results.entries.descriptions import Recorded
from fencepost.results.entries.history_view import HistoryView
from fencepost.runs import runner
from fencepost.runs.interrupts import terminable
from fencepost.scenario import Scenario, adapters, schema
from fencepost.scenario.brief import dump_brief
from fencepost.scenario.story import is_story
from fencepost.workers import worker_pools

app = typer.Typer()
#: The share of the time for finding a story. The rest is for removing parts of the original, if there is none.
STORY_SHARE = 0.8


@app.command(epilog=EPILOG)
def shrink(
    scenario: Annotated[
        Path, typer.Argument(metavar="FILE", help="A failing run's repro.yaml, a scenario file, or a bug ID.")
    ],
    claim: Annotated[
        str | None,
        typer.Option(metavar="CLAIM", help="The check that must keep failing. Default: the one that `explain` shows."),
    ] = None,
    mutant: MutantOption = None,
    seed: Annotated[int | None, typer.Option(help="Override the scenario's seed.")] = None,
    for_: Annotated[
        str | None,
        typer.Option("--for", metavar="DURATION", help="Stop after this time. Default: 2m, or 30m on real nodes."),
    ] = None,
    place: Annotated[
        str | None,
        typer.Option(metavar="NAME", help="Where the smaller scenarios run, instead of the place chosen as above."),
    ] = None,
    jobs: JobsOption = None,
    out: Annotated[
        Path | None,
        typer.Option("--out", metavar="FILE", help="The output file. Default: FILE.min.yaml in the current directory."),
    ] = None,
    folder: StoreOption = Path("store"),
    quiet: QuietOption = False,
) -> None:
    """Shrink a failing scenario.

    A cluster's bug becomes a short story, with only the faults that it needs, and is tried on fresh clusters.
    Otherwise, this removes and shortens faults, and removes nodes, clients, keys, calls and time, as long as the same
    check fails. Writes a scenario for `repro` and two diagrams (Mermaid and SVG). Ctrl-C writes the
    smallest scenario so far. Exits with 0 if there is a result, and with 2 if there is none.

    A story or a stored run of a cluster is shrunk where it ran. Other scenarios are simulated where possible,
    which makes the result deterministic. On real nodes, the result's failure rate is measured.
    """
    if claim is not None and claim not in CLAIMS:
        raise UserError(f"--claim: found {claim!r}; expected one of {', '.join(CLAIMS)}")
    target = out or Path(f"{scenario.stem}.min.yaml")
    if target.suffix in (".mmd", ".svg"):
        raise UserError(f"--out: found {out}, which is a diagram's name; expected a YAML file, such as small.yaml")
    expect_writable(target)
    console = make_console(False, quiet=quiet)
    if bug_ids.is_id(scenario):
        entry, run = bug_ids.find(str(scenario), folder)
        if run is None:
            raise UserError(f"{scenario}: this bug has no run to shrink; `fencepost try` shows it")
        scenario, claim = RunFolder(run).repro, claim or entry.claim
    plan = with_mutant(runner.load(scenario, place=place, seed=seed), mutant)
    job = _Job(claim, for_, folder, console)
    try:
        with terminable():
            is_as_stored = place is None and seed is None and mutant is None
            small = _smallest(plan, job, jobs, may_simulate=place is None, is_as_stored=is_as_stored)
    except shrinking.NothingToShrinkError as problem:
        console.print(f"nothing to shrink: {problem}", markup=False, soft_wrap=True)
        raise Finished(Exit.UNKNOWN) from None
    except KeyboardInterrupt:
        console.print("interrupted before a shorter scenario was found; nothing was written")
        raise Finished(Exit.UNKNOWN) from None
    _write(small, target, job)
    if quiet:
        print(target)
    raise Finished(Exit.VALID)


@dataclass(frozen=True, slots=True)
class _Job:
    claim: str | None
    limit: str | None
    store: Path
    console: Console
    started: float = field(default_factory=time.monotonic)

    def until(self, plan: Scenario, share: float = 1) -> float:
        limit = self.limit or ("2m" if plan.place == "sim" else "30m")
        return self.started + share * duration_ns("--for", limit) / 1e9

    def say(self, line: str) -> None:
        self.print(f"{time.monotonic() - self.started:6.1f} s  {line}")

    def print(self, line: str) -> None:
        self.console.print(line, markup=False, highlight=False, soft_wrap=True)


@dataclass(frozen=True, slots=True)
class _Small:
    """A result, with a run of it. A story's run is stored in `folder`."""

    scenario: Scenario
    events: Sequence[Event]
    finding: Finding
    size: str
    rate: str | None = None
    ran_out: bool = False
    folder: RunFolder | None = None


def _smallest(plan: Scenario, job: _Job, jobs: int | None, *, may_simulate: bool, is_as_stored: bool) -> _Small:
    """Return a story if the bug has one, or else the result of delta debugging."""
    on_cluster = plan.test is not None or (applies_to(plan) and (plan.place != "sim" or is_story(plan)))
    simulates = may_simulate and places.unfit("sim", systems.create(plan.system, plan.mutant)) is None
    example = shrink_to_story.example_beside(plan, job.claim) if on_cluster and is_as_stored else None
    if on_cluster and example is None and (plan.test is not None or is_story(plan) or not simulates):
        job.say("replaying the original until it fails")
        example = shrink_to_story.new_example(plan, job.claim, job.store, job.until(plan))
    until = job.until(plan, STORY_SHARE if plan.test is None else 1)
    story = example and shrink_to_story.story_of(plan, example, job.store, until, job.say, jobs)
    if story:
        run = story.outcome.folder
        rate = f"a violation of {vocabulary.check(story.finding.claim)} in {story.rate}{story.doubt}"
        return _Small(story.scenario, checker.read(run.history).events, story.finding, story.size, rate, folder=run)
    if plan.test is not None:
        raise shrinking.NothingToShrinkError("no short story failed reliably in time; the original still replays")
    if example:
        job.say("no short story failed reliably; removing parts of the original instead")
    try:
        return _by_parts(replace(plan, place="sim") if simulates else plan, job, jobs)
    except shrinking.NothingToShrinkError:
        if example and simulates:  # real nodes have shown it
            return _by_parts(plan, job, jobs)
        if example or not (on_cluster and replays.wanted(plan)):
            raise
    # A report that names its nodes misses its bug if the simulation elects another leader.
    return _smallest(plan, job, jobs, may_simulate=False, is_as_stored=False)


def _by_parts(plan: Scenario, job: _Job, jobs: int | None) -> _Small:
    claim, say = job.claim, job.say
    plan = replace(plan, reproduces=None)  # its rate and its evidence are those of the original

    def observe(step: shrinking.Step) -> None:
        assert shrinker.best is not None
        say(f"{step.what:<21}{shrinking.size(shrinker.best)}")

    budget_s = job.until(plan) - time.monotonic()
    trials = Trials(job.store, say, job.until(plan)) if plan.place != "sim" else None
    if trials is None:
        logging.disable(logging.CRITICAL)
        where = engine_named(None, jobs)
        pool = where.open()
        shrinker = shrinking.Shrinker(claim, observe, budget_s, pool, where.width(pool), rank=explanation.rank)
        shrink_it = partial(shrinker.shrink, plan)
    else:
        shrinker = shrinking.Shrinker(
            claim, observe, budget_s * SHRINKING, try_out=trials.attempt, rank=explanation.rank
        )
        shrink_it = partial(trials.shrink, shrinker, plan)
    try:
        best = shrink_it()
    except KeyboardInterrupt:
        trials = None
        if shrinker.best is None:
            raise
        best = shrinker.best
    except worker_pools.LOST:
        if shrinker.best is None:
            raise
        say("a worker process was killed, perhaps for lack of memory: keeping the smallest scenario so far")
        best = shrinker.best
    finally:
        if shrinker.pool is not None:
            worker_pools.abandon(shrinker.pool)
    rate, ran_out = None, shrinker.out_of_time
    if trials is not None:
        try:
            best, rate = trials.confirm(shrinker.accepted, ran_out=ran_out)
        except KeyboardInterrupt:
            rate = "not measured: interrupted"
    small = best.scenario if best.results is None else best.scenario.as_regression_test(best.results)
    finding = simpler.finding(best)
    assert finding is not None
    return _Small(small, best.events, finding, f"{shrinking.size(best)}, after {shrinker.tried} runs", rate, ran_out)


def _write(small: _Small, target: Path, job: _Job) -> None:
    scenario, finding = small.scenario, small.finding
    write_file(target, partial(schema.write_linked, text=dump_brief(scenario, target)))
    options = Options(scenario.clock_error, promises=adapters.promises(scenario))
    view = HistoryView.of(small.events, options)
    pictures = {".mmd": operation_diagram.mermaid(small.events, finding)}
    if (drawn := picture_svg.drawn(run_entries.entry_of(Recorded(finding, view)), view)) is not None:
        pictures[".svg"] = drawn.svg
    for suffix, picture in pictures.items():
        write_file(target.with_suffix(suffix), partial(write_text, text=picture))
    if small.folder is None:
        job.print(f"\n{finding.message}\n")
    else:
        job.print("")
        bug_entry.show(bug_entry.read(small.folder.path)[0].lines(), job.console)
        job.print(f"\nreport      {small.folder.report}")
    job.print(f"smallest    {small.size} ({time.monotonic() - job.started:.0f} s)")
    if small.ran_out:
        job.print("stopped     at the time limit, with candidates left; allow more with --for")
    job.print(f"written     {target}, {' and '.join(str(target.with_suffix(suffix)) for suffix in pictures)}")
    if small.rate is not None:
        job.print(f"rate        {small.rate}")
