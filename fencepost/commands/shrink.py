"""`fencepost shrink`: minimize a failing scenario."""

from __future__ import annotations

import logging
import time
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from checker import CLAIMS, Options
from cluster import places, systems
from fencepost import scenario as scenarios
from fencepost import worker_pools
from fencepost.atomic_files import write_text
from fencepost.commands.app import EPILOG, QuietOption, StoreOption, expect_writable, make_console, write_file
from fencepost.commands.simulation_options import JobsOption, engine_named, seconds, with_mutant
from fencepost.exits import Exit, Finished, UserError
from fencepost.report import explanation, operation_diagram, timeline_drawing
from fencepost.runs import runner
from fencepost.runs.interrupts import terminable
from fencepost.scenario import adapters
from fencepost.shrinking import candidates as simpler
from fencepost.shrinking import shrink as shrinking
from fencepost.shrinking.real_nodes import SHRINKING, Trials

app = typer.Typer()


@app.command(epilog=EPILOG)
def shrink(
    scenario: Annotated[Path, typer.Argument(metavar="FILE", help="A failing run's repro.yaml, or a scenario file.")],
    claim: Annotated[
        str | None,
        typer.Option(metavar="CLAIM", help="The claim that must stay violated. Default: the one that `explain` shows."),
    ] = None,
    mutant: Annotated[
        str | None, typer.Option(metavar="NAME", help="Test this mutant, a lockd with a deliberate bug.")
    ] = None,
    seed: Annotated[int | None, typer.Option(help="Override the scenario's seed.")] = None,
    for_: Annotated[
        str | None,
        typer.Option("--for", metavar="DURATION", help="Stop after this time. Default: 2m, or 30m on real nodes."),
    ] = None,
    place: Annotated[
        str | None, typer.Option(metavar="NAME", help="Where the smaller scenarios run. Default: sim, if possible.")
    ] = None,
    jobs: JobsOption = None,
    out: Annotated[
        Path | None,
        typer.Option("--out", metavar="FILE", help="The output file. Default: FILE.min.yaml in the current directory."),
    ] = None,
    folder: StoreOption = Path("store"),
    quiet: QuietOption = False,
) -> None:
    """Minimize a failing scenario.

    Removes and shortens faults, and reduces nodes, clients, keys, operations and time, as long as the same claim stays
    violated. Writes a scenario for `repro` and two diagrams (Mermaid and SVG). Ctrl-C writes the smallest
    scenario so far. Exits with 0 if there is a result, and with 2 if the original scenario has shown no violation.

    Scenarios are simulated where possible, which makes the result deterministic. On real nodes, each candidate runs
    several times before it is rejected, and the result's failure rate is measured.
    """
    if claim is not None and claim not in CLAIMS:
        raise UserError(f"--claim: found {claim!r}; expected one of {', '.join(CLAIMS)}")
    target = out or Path(f"{scenario.stem}.min.yaml")
    if target.suffix in (".mmd", ".svg"):
        raise UserError(f"--out: found {out}, which is a diagram's name; expected a YAML file, such as small.yaml")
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
        shrinker = shrinking.Shrinker(claim, observe, budget_s, pool, where.width(pool), rank=explanation.rank)
        shrink_it = partial(shrinker.shrink, plan)
    else:
        shrinker = shrinking.Shrinker(
            claim, observe, budget_s * SHRINKING, try_out=trials.attempt, rank=explanation.rank
        )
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
            console.print("interrupted before shrinking began; nothing was written")
            raise Finished(Exit.UNKNOWN) from None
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
            with terminable():
                best, rate = trials.confirm(shrinker.accepted, ran_out=ran_out)
        except KeyboardInterrupt:
            rate = "not measured: interrupted"
    small = best.scenario if best.results is None else best.scenario.as_regression_test(best.results)
    write_file(target, partial(write_text, text=scenarios.dump(adapters.moved(small, target))))
    finding = simpler.finding(best)
    assert finding is not None
    options = Options(small.clock_error, promises=adapters.promises(small))
    explained = explanation.explain_finding(finding.claim, finding, best.events, options)
    pictures = {
        ".mmd": operation_diagram.mermaid(best.events, finding),
        ".svg": timeline_drawing.svg(explained, alone=True),
    }
    for suffix, picture in pictures.items():
        write_file(target.with_suffix(suffix), partial(write_text, text=picture))
    console.print(f"\n{finding.message}\n", markup=False, highlight=False, soft_wrap=True)
    took = time.monotonic() - started
    console.print(f"smallest    {shrinking.size(best)}, after {shrinker.tried} runs in {took:.0f} s", markup=False)
    if ran_out:
        console.print("stopped     at the time limit, with candidates left; allow more with --for")
    beside = " and ".join(str(target.with_suffix(suffix)) for suffix in pictures)
    console.print(f"written     {target}, {beside}", markup=False, soft_wrap=True)
    if quiet:
        print(target)
    if rate is not None:
        console.print(f"rate        {rate}", markup=False, highlight=False, soft_wrap=True)
    raise Finished(Exit.VALID)
