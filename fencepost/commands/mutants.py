"""`fencepost mutants`: nodes that are broken on purpose."""

from __future__ import annotations

import json
import logging
from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console

from cluster.mutants import MUTANTS
from fencepost import invocation
from fencepost import scenario as scenario_files
from fencepost.commands.app import JsonOption, QuietOption, StoreOption, expect_writable, make_console, print_json
from fencepost.commands.search_options import JobsOption, engine_named, known_mutant, with_mutant
from fencepost.exits import Exit, Finished, UserError
from fencepost.files import write_json, write_text
from fencepost.runs import runner
from fencepost.runs.interrupts import terminable
from fencepost.scenario import Scenario
from fencepost.search import kill_matrix as matrix
from fencepost.search.fuzz import Ran, first_message
from fencepost.search.kill_matrix import Row

app = typer.Typer()


mutants_app = typer.Typer(help="Nodes that are broken on purpose: are they found?", no_args_is_help=True)
app.add_typer(mutants_app, name="mutants")


@mutants_app.command("list")
def mutants_list(as_json: JsonOption = False) -> None:
    """List the mutants and what is wrong with each."""
    if as_json:
        print_json({name: mutant.description for name, mutant in sorted(MUTANTS.items())})
    else:
        for name, mutant in sorted(MUTANTS.items()):
            print(f"{name:<28}{mutant.description}")
    raise Finished(Exit.VALID)


@mutants_app.command("run")
def mutants_run(
    name: Annotated[str, typer.Argument(metavar="NAME", help="A mutant.")],
    scenarios: Annotated[
        list[Path] | None, typer.Argument(metavar="SCENARIO...", help="Scenario files; else those that fit it.")
    ] = None,
    seeds: Annotated[int, typer.Option("--seeds", min=1, metavar="N", help="Give up after so many.")] = 100,
    place: Annotated[str, typer.Option(metavar="NAME", help="Where it runs, such as local.")] = "sim",
    folder: StoreOption = Path("store"),
    quiet: QuietOption = False,
    as_json: JsonOption = False,
) -> None:
    """Run one mutant until a claim finds it. Exits with 1 when it is found, with 0 when it is not.

    In the simulation with variants of the scenarios, as `fuzz` does; on real nodes with the scenarios as they are, and
    each run is kept.
    """
    known_mutant(name)
    hunted = matrix.scenarios_for(name) if not scenarios else _load(scenarios)
    hunted = [with_mutant(scenario_files.override(one, place=place), name) for one in hunted]
    console = make_console(as_json, quiet=quiet)
    if place == "sim":
        logging.disable(logging.CRITICAL)
    run = matrix.simulated if place == "sim" else _run_at(place, folder, console)
    try:
        with terminable():
            hunt = matrix.hunt(name, hunted, seeds, matrix.first_seed(name, 0), run)
    except KeyboardInterrupt:
        console.print(f"interrupted: {name} was not found until then")
        raise Finished(Exit.UNKNOWN) from None
    if as_json:
        print_json(hunt.to_dict())
    else:
        print(hunt.words())
        if hunt.found and place == "sim":
            path = next(one.path for one in hunted if one.name == hunt.scenario)
            again = ["fuzz", str(path), "--mutant", name, "--seeds", f"{hunt.last_seed}..{hunt.last_seed}"]
            print(f"again       {invocation.command(again)}")
    raise Finished(Exit.VIOLATED if hunt.found else Exit.VALID)


def _run_at(place: str, folder: Path, console: Console) -> Callable[[Scenario, int], Ran]:
    """What makes the runs of a hunt on real nodes, and shows them; an interrupted one raises KeyboardInterrupt."""

    def run(scenario: Scenario, seed: int) -> Ran:
        plan = replace(scenario, place=place, seed=seed, path=None)
        outcome = runner.run(plan, folder, console)
        if outcome.signal is not None and outcome.exit is not Exit.VIOLATED:
            raise KeyboardInterrupt(outcome.signal)
        results = outcome.results
        violated, message = ((), "") if results is None else (results.violated, first_message(results))
        return Ran(scenario.name, seed, violated, str(outcome.verdict), 0.0, {}, message, outcome.failure)

    return run


@mutants_app.command("matrix")
def mutants_matrix(
    names: Annotated[list[str] | None, typer.Argument(metavar="NAME...", help="Some mutants; else all.")] = None,
    seeds: Annotated[int, typer.Option("--seeds", min=1, metavar="N", help="Give a search up after so many.")] = 100,
    repeats: Annotated[int, typer.Option(min=1, help="Searches for each, from different seeds; medians are told.")] = 5,
    jobs: JobsOption = None,
    out: Annotated[
        Path, typer.Option("--out", metavar="FILE", help="The table; its data go beside it as JSON.")
    ] = Path("docs/kill-matrix.md"),
    resume: Annotated[bool, typer.Option("--resume", help="Go on with what FILE's data have already.")] = False,
) -> None:
    """Hunt every mutant, and write which claim finds it.

    In the simulation; the table also says after how many seeds and seconds. It is written after every hunt, so one that
    was interrupted can be resumed.
    """
    for name in names or ():
        known_mutant(name)
    expect_writable(out)
    data = out.with_suffix(".json")
    if out == data:
        raise UserError(f"--out: found {out}, where the data go; expected a page's name, such as matrix.md")
    logging.disable(logging.CRITICAL)
    console = make_console(False)
    hunted = names or matrix.all_names()
    rows = {name: matrix.Row(name, ()) for name in hunted} | (_rows_in(data, seeds, repeats) if resume else {})
    results = matrix.rows([rows[name] for name in hunted], seeds, repeats, engine_named(None, jobs))
    try:
        with terminable(), closing(results):
            for row in results:
                console.print(row.words(), markup=False, highlight=False, soft_wrap=True)
                rows[row.mutant] = row
                told = [row for _, row in sorted(rows.items()) if row.hunts]
                if told:
                    write_text(out, matrix.table(told, seeds))
                    write_json(data, {"seeds": seeds, "repeats": repeats, "rows": [row.to_dict() for row in told]})
    except KeyboardInterrupt:
        console.print("interrupted: --resume goes on from here")
        raise Finished(Exit.UNKNOWN) from None
    console.print(f"written     {out} and {data}", markup=False, soft_wrap=True)
    raise Finished(Exit.VALID if all(rows[name].found for name in hunted) else Exit.UNKNOWN)


def _rows_in(data: Path, seeds: int, repeats: int) -> dict[str, Row]:
    """Raises UserError."""
    try:
        plain = json.loads(data.read_text(encoding="utf-8"))
        if (plain["seeds"], plain["repeats"]) != (seeds, repeats):
            raise UserError(
                f"--resume: {data} has hunts of {plain['seeds']} seeds, {plain['repeats']} of each; ask for the same"
            )
        return {one["mutant"]: matrix.Row.from_dict(one) for one in plain["rows"]}
    except OSError as problem:
        raise UserError(f"--resume: {data} cannot be read: {problem.strerror or problem}") from None
    except (ValueError, KeyError, TypeError) as problem:
        raise UserError(f"--resume: {data} is no matrix's data ({type(problem).__name__}: {problem})") from None


def _load(paths: Iterable[Path]) -> list[Scenario]:
    return [runner.load(path) for path in paths]
