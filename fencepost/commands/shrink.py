"""`fencepost shrink`: a failing scenario, made small."""

from __future__ import annotations

import logging
import time
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from checker import CLAIMS
from cluster import places, systems
from fencepost import executors
from fencepost import scenario as scenarios
from fencepost.commands.app import EPILOG, QuietOption, StoreOption, expect_writable, make_console, write_file
from fencepost.commands.search_options import JobsOption, engine_named, seconds, with_mutant
from fencepost.exits import Exit, Finished, UserError
from fencepost.files import write_text
from fencepost.report import sequence, story
from fencepost.runs import runner
from fencepost.runs.interrupts import terminable
from fencepost.scenario import adapters
from fencepost.search import shrink as shrinking
from fencepost.search import shrink_candidates as simpler
from fencepost.search.trials import SHRINKING, Trials

app = typer.Typer()


@app.command(epilog=EPILOG)
def shrink(
    scenario: Annotated[Path, typer.Argument(metavar="FILE", help="A failing run's repro.yaml, or a scenario file.")],
    claim: Annotated[
        str | None,
        typer.Option(metavar="CLAIM", help="The claim that must stay violated; else the one that `explain` tells."),
    ] = None,
    mutant: Annotated[str | None, typer.Option(metavar="NAME", help="Run a mutant of lockd instead.")] = None,
    seed: Annotated[int | None, typer.Option(help="Instead of the file's seed.")] = None,
    for_: Annotated[
        str | None,
        typer.Option("--for", metavar="DURATION", help="Stop after so long; else after 2m, on real nodes after 30m."),
    ] = None,
    place: Annotated[
        str | None, typer.Option(metavar="NAME", help="Run candidates there; else in the simulation, if it can.")
    ] = None,
    jobs: JobsOption = None,
    out: Annotated[
        Path | None, typer.Option("--out", metavar="FILE", help="Where the result goes; else FILE.min.yaml here.")
    ] = None,
    folder: StoreOption = Path("store"),
    quiet: QuietOption = False,
) -> None:
    """Make a failing scenario as small as it gets.

    Fewer and shorter faults, fewer nodes, clients, keys and operations, less time, while the same claim stays violated.
    The result is a scenario that `repro` runs, and beside it the sequence of what happened (Mermaid and SVG). Ctrl-C
    ends it with the smallest one so far. Exits with 0 when there is one, with 2 when nothing is violated to begin with
    or that was not seen yet.

    What can be simulated is, where the result is exact. On real nodes each candidate runs until it fails, and several
    times before it is given up; how often the result fails is measured.
    """
    if claim is not None and claim not in CLAIMS:
        raise UserError(f"--claim: found {claim!r}; there are {', '.join(CLAIMS)}")
    target = out or Path(f"{scenario.stem}.min.yaml")
    pictures = {".mmd": sequence.mermaid, ".svg": sequence.svg}
    if target.suffix in pictures:
        raise UserError(f"--out: found {out}, where a picture goes; expected a scenario's name, such as small.yaml")
    expect_writable(target)
    console = make_console(False, quiet=quiet)
    plan = with_mutant(runner.load(scenario, place=place, seed=seed), mutant)
    if place is None and places.unfit("sim", systems.create(plan.system, plan.mutant)) is None:
        plan = replace(plan, place="sim")
    started = time.monotonic()

    def say(line: str) -> None:
        console.print(f"{time.monotonic() - started:6.1f} s  {line}", markup=False, highlight=False, soft_wrap=True)

    def observe(step: shrinking.Step) -> None:
        assert shrinker.best is not None
        say(f"{step.what:<21}{shrinking.size(shrinker.best)}")

    budget_s = seconds("--for", for_ or ("2m" if plan.place == "sim" else "30m"))
    trials = Trials(folder, say, started + budget_s) if plan.place != "sim" else None
    if trials is None:
        logging.disable(logging.CRITICAL)
        where = engine_named(None, jobs)
        pool = where.open()
        shrinker = shrinking.Shrinker(claim, observe, budget_s, pool, where.width(pool), rank=story.rank)
        shrink_it = partial(shrinker.shrink, plan)
    else:
        shrinker = shrinking.Shrinker(claim, observe, budget_s * SHRINKING, try_out=trials.attempt, rank=story.rank)
        shrink_it = partial(trials.shrink, shrinker, plan)
    try:
        with terminable():
            best = shrink_it()
    except shrinking.NothingToShrinkError as problem:
        console.print(f"nothing to shrink: {problem}", markup=False, soft_wrap=True)
        raise Finished(Exit.UNKNOWN) from None
    except KeyboardInterrupt:
        trials = None
        if shrinker.best is None:
            console.print("interrupted before shrinking began: nothing is written")
            raise Finished(Exit.UNKNOWN) from None
        best = shrinker.best
    except executors.LOST:
        if shrinker.best is None:
            raise
        say("a process that ran seeds was killed, perhaps for want of memory: this is as far as it got")
        best = shrinker.best
    finally:
        if shrinker.pool is not None:
            executors.abandon(shrinker.pool)
    rate = None
    if trials is not None:
        try:
            with terminable():
                best, rate = trials.confirm(shrinker.accepted)
        except KeyboardInterrupt:
            rate = "not measured: interrupted"
    small = best.scenario if best.results is None else best.scenario.as_regression_test(best.results)
    write_file(target, partial(write_text, text=scenarios.dump(adapters.moved(small, target))))
    finding = simpler.finding(best)
    assert finding is not None
    for suffix, draw in pictures.items():
        write_file(target.with_suffix(suffix), partial(write_text, text=draw(best.events, finding)))
    console.print(f"\n{finding.message}\n", markup=False, highlight=False, soft_wrap=True)
    took = time.monotonic() - started
    console.print(f"smallest    {shrinking.size(best)}, after {shrinker.tried} runs in {took:.0f} s", markup=False)
    beside = " and ".join(str(target.with_suffix(suffix)) for suffix in pictures)
    console.print(f"written     {target}, {beside}", markup=False, soft_wrap=True)
    if quiet:
        print(target)
    if rate is not None:
        console.print(f"rate        {rate}", markup=False, highlight=False, soft_wrap=True)
    raise Finished(Exit.VALID)
