"""`fencepost mutants`: check that deliberately broken variants of lockd are detected."""

from __future__ import annotations

import json
import logging
from collections.abc import Callable
from contextlib import closing
from dataclasses import asdict, replace
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console

from cluster.mutants import MUTANTS
from fencepost import scenario as scenario_files
from fencepost.basics import command_hints
from fencepost.basics.atomic_files import write_json, write_text
from fencepost.basics.exits import Exit, Finished, UserError
from fencepost.campaigns.fuzzing.simulated.fuzz import JobResult, first_message
from fencepost.campaigns.lockd_tools import kill_matrix as matrix
from fencepost.campaigns.lockd_tools.kill_matrix import Row
from fencepost.commands.app import JsonOption, QuietOption, StoreOption, expect_writable, make_console, print_json
from fencepost.commands.simulation_options import JobsOption, engine_named, known_mutant, with_mutant
from fencepost.runs import runner
from fencepost.runs.interrupts import terminable
from fencepost.scenario import Scenario

app = typer.Typer()


mutants_app = typer.Typer(help="Check that deliberate bugs in lockd are detected.", no_args_is_help=True)
app.add_typer(mutants_app, name="mutants")


@mutants_app.command("list")
def mutants_list(as_json: JsonOption = False) -> None:
    """List the mutants and their deliberate bugs."""
    if as_json:
        print_json({name: mutant.description for name, mutant in sorted(MUTANTS.items())})
    else:
        for name, mutant in sorted(MUTANTS.items()):
            print(f"{name:<28}{mutant.description}")


@mutants_app.command("run")
def mutants_run(
    name: Annotated[str, typer.Argument(metavar="NAME", help="A name from `fencepost mutants list`.")],
    scenarios: Annotated[
        list[Path] | None,
        typer.Argument(metavar="SCENARIO...", help="Scenario files. Default: those aimed at the mutant's bug."),
    ] = None,
    seeds: Annotated[int, typer.Option("--seeds", min=1, metavar="N", help="Give up after this many seeds.")] = 100,
    place: Annotated[str, typer.Option(metavar="NAME", help="Where the nodes run, such as local.")] = "sim",
    folder: StoreOption = Path("store"),
    quiet: QuietOption = False,
    as_json: JsonOption = False,
) -> None:
    """Run a mutant until it fails a check. Exits with 1 if it is detected, otherwise with 0.

    In the simulation, this runs variants of the scenarios as `fuzz` does. On real nodes, it runs the scenarios
    unchanged and stores every run.
    """
    known_mutant(name)
    hunted = [runner.load(path) for path in scenarios] if scenarios else matrix.scenarios_for(name)
    hunted = [with_mutant(scenario_files.override(one, place=place), name) for one in hunted]
    console = make_console(as_json, quiet=quiet)
    if place == "sim":
        logging.disable(logging.CRITICAL)
    run = matrix.simulated if place == "sim" else _run_at(place, folder, console)
    try:
        with terminable():
            hunt = matrix.search_mutant(name, hunted, seeds, matrix.first_seed(name, 0), run)
    except KeyboardInterrupt:
        console.print(f"interrupted: {name} has not been detected yet")
        raise Finished(Exit.UNKNOWN) from None
    if as_json:
        print_json(asdict(hunt))
    else:
        print(hunt.describe())
        if hunt.found and place == "sim":
            path = next(one.path for one in hunted if one.name == hunt.scenario)
            again = ["fuzz", str(path), "--mutant", name, "--seeds", f"{hunt.last_seed}..{hunt.last_seed}"]
            print(f"again       {command_hints.command(again)}")
    raise Finished(Exit.VIOLATED if hunt.found else Exit.VALID)


def _run_at(place: str, folder: Path, console: Console) -> Callable[[Scenario, int], JobResult]:
    """Return a function that runs one seed on real nodes, and raises KeyboardInterrupt if interrupted."""

    def run(scenario: Scenario, seed: int) -> JobResult:
        plan = replace(scenario, place=place, seed=seed, path=None)
        outcome = runner.run(plan, folder, console)
        if outcome.signal is not None and outcome.exit is not Exit.VIOLATED:
            raise KeyboardInterrupt(outcome.signal)
        results = outcome.results
        violated, message = ((), "") if results is None else (results.violated, first_message(results))
        return JobResult(scenario.name, seed, violated, str(outcome.verdict), 0.0, {}, message, outcome.failure)

    return run


@mutants_app.command("matrix")
def mutants_matrix(
    names: Annotated[list[str] | None, typer.Argument(metavar="NAME...", help="Mutants. Default: all.")] = None,
    seeds: Annotated[
        int, typer.Option("--seeds", min=1, metavar="N", help="Give up a search after this many seeds.")
    ] = 100,
    repeats: Annotated[
        int, typer.Option(min=1, help="Searches per mutant, from different seeds. Medians are reported.")
    ] = 5,
    jobs: JobsOption = None,
    out: Annotated[
        Path, typer.Option("--out", metavar="FILE", help="The Markdown table. Its data is written beside it as JSON.")
    ] = Path("docs/kill-matrix.md"),
    resume: Annotated[bool, typer.Option("--resume", help="Continue from the JSON data saved beside --out.")] = False,
) -> None:
    """Search for every mutant, and tabulate which check detects it.

    The searches are simulated, and the table also shows the seeds and seconds that each needed. It is saved after every
    search, so an interrupted command can be resumed.
    """
    for name in names or ():
        known_mutant(name)
    expect_writable(out)
    data = out.with_suffix(".json")
    if out == data:
        raise UserError(f"--out: found {out}, which is the data file; expected a Markdown file, such as matrix.md")
    logging.disable(logging.CRITICAL)
    console = make_console(False)
    hunted = names or matrix.all_names()
    rows = {name: matrix.Row(name, ()) for name in hunted} | (_rows_in(data, seeds, repeats) if resume else {})
    results = matrix.rows([rows[name] for name in hunted], seeds, repeats, engine_named(None, jobs))
    try:
        with terminable(), closing(results):
            for row in results:
                console.print(row.describe(), markup=False, highlight=False, soft_wrap=True)
                rows[row.mutant] = row
                finished = [row for _, row in sorted(rows.items()) if row.hunts]
                if finished:
                    write_text(out, matrix.table(finished, seeds))
                    write_json(data, {"seeds": seeds, "repeats": repeats, "rows": [row.to_dict() for row in finished]})
    except KeyboardInterrupt:
        console.print("interrupted; use --resume to continue")
        raise Finished(Exit.UNKNOWN) from None
    console.print(f"written     {out} and {data}", markup=False, soft_wrap=True)
    raise Finished(Exit.VALID if all(rows[name].found for name in hunted) else Exit.UNKNOWN)


def _rows_in(data: Path, seeds: int, repeats: int) -> dict[str, Row]:
    """Read the kill matrix rows that an earlier `mutants matrix` saved. Raises UserError."""
    try:
        plain = json.loads(data.read_text(encoding="utf-8"))
        if (plain["seeds"], plain["repeats"]) != (seeds, repeats):
            raise UserError(
                f"--resume: {data} used --seeds {plain['seeds']} and --repeats {plain['repeats']}; use the same values"
            )
        return {one["mutant"]: matrix.Row.from_dict(one) for one in plain["rows"]}
    except OSError as problem:
        raise UserError(f"--resume: {data} cannot be read: {problem.strerror or problem}") from None
    except (ValueError, KeyError, TypeError) as problem:
        raise UserError(f"--resume: {data} is not kill matrix data ({type(problem).__name__}: {problem})") from None
