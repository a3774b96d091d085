"""`fencepost fuzz`: search for violations with many seeds."""

from __future__ import annotations

import secrets
import sys
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console
from rich.text import Text

from fencepost.basics.exits import Finished, UserError
from fencepost.basics.terminal_escaping import indented
from fencepost.campaigns.fuzzing import dispatch
from fencepost.campaigns.fuzzing.dispatch import Engine, Options, Searched
from fencepost.campaigns.fuzzing.simulated import fuzz_scheduler, variants
from fencepost.commands import cluster_fuzz, per_seed_fuzz, simulated_fuzz
from fencepost.commands.adapter_options import scenario_or_adapter
from fencepost.commands.app import (
    EPILOG,
    ComposeOption,
    ImpliedPlaceOption,
    JsonOption,
    OnHostsOption,
    QuietOption,
    StoreOption,
    VerboseOption,
    expect_implied_place,
    make_console,
    print_json,
)
from fencepost.commands.simulation_options import EngineOption, MutantOption, engine_named, seconds, with_mutant
from fencepost.scenario import Scenario
from fencepost.scenario.syntax.value_parsers import SEED_MAX

app = typer.Typer()

Groups = Mapping[Engine, Sequence[Scenario]]

#: A new seed is below this, so that it is easy to copy.
FRESH_SEEDS = 10**6


@app.command(epilog=EPILOG)
def fuzz(
    scenarios: Annotated[
        list[Path] | None,
        typer.Argument(metavar="ADAPTER...", help="Adapters or scenario files. Default: the shipped lockd scenarios."),
    ] = None,
    seeds: Annotated[str | None, typer.Option(metavar="A..B", help="The range of seeds, inclusive.")] = None,
    for_: Annotated[
        str | None, typer.Option("--for", metavar="DURATION", help="Search for this long, such as 20m.")
    ] = None,
    seed: Annotated[
        int | None, typer.Option(min=0, max=SEED_MAX, help="With --for, the seed for real servers. Default: a new one.")
    ] = None,
    jobs: Annotated[
        int | None,
        typer.Option(
            "--jobs", "-j", min=1, metavar="N", help="The clusters or simulations at once. Default: as CPU allows."
        ),
    ] = None,
    engine: EngineOption = None,
    guide: Annotated[
        bool | None,
        typer.Option("--guide/--no-guide", help="In every second simulated run, vary one that reached new states."),
    ] = None,
    corpus: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="Simulate from the scenarios in this directory, and save the best there."),
    ] = None,
    keep_going: Annotated[bool, typer.Option("--keep-going", help="Continue after a violation or failure.")] = False,
    mutant: MutantOption = None,
    sequences: Annotated[
        bool, typer.Option("--sequences", help="Search a library's sequences of actions, even if it has a cluster.")
    ] = False,
    compose: ComposeOption = None,
    hosts: OnHostsOption = None,
    place: ImpliedPlaceOption = None,
    folder: StoreOption = Path("store"),
    quiet: QuietOption = False,
    verbose: VerboseOption = False,
    as_json: JsonOption = False,
) -> None:
    """Search your lock for rare races, with random faults under load.

    Run `fencepost test` first: it tries each fault once, and then ends. Use `fuzz` when that passes and you have time
    to spend, as in `fencepost fuzz my_lock --for 20m`. It finds bugs that need many tries, or several faults in a row.

    A cluster, such as your Compose project, keeps running under load while one node fault follows the other. The search
    stops at the first bug, and shrinks it to a short story that you can replay.

    A library on one server gets the cases of `test`, and then random sequences of actions and faults. Most are
    variations of a sequence that reached new lines.

    Without an adapter, `fuzz` tests the bundled lockd in a simulation, with random sizes, leases and faults. Only that
    uses --guide, --corpus and --mutant (`fencepost docs simulation`).

    Give either --for or --seeds. Each seed is one stretch of faults on a cluster, 20 sequences of a library, or one
    simulated run. A library scenario with `place: docker` or `place: existing` gets one whole run for each seed. Ctrl-C
    reports the bugs so far; without any, the verdict is unknown.
    """
    console = make_console(as_json, quiet=quiet, verbose=verbose)
    options = Options(folder, *_extent(seeds, for_, seed), keep_going, jobs, engine, sequences, as_json, verbose)
    expect_implied_place(place, hosts)
    if (compose or hosts) and not scenarios:
        raise UserError(f"{'--compose' if compose else '--hosts'} needs an adapter")
    named = [scenario_or_adapter(path, compose, hosts) for path in scenarios or ()]
    loaded = [with_mutant(one, mutant) for one in named or fuzz_scheduler.shipped()]
    groups = dispatch.by_engine(loaded, sequences=sequences)
    is_given = {
        "--engine": engine is not None,
        "--guide": guide is True,
        "--no-guide": guide is False,
        "--corpus": corpus is not None,
        "--seed": seed is not None,
        "--sequences": sequences,
    }
    given = [option for option in is_given if is_given[option]]
    _refuse_unusable(given, groups)
    engine_named(engine, None)  # a mistyped address must not wait for the searches before its own
    _announce(groups, given, console, shipped=not named)
    guidance = simulated_fuzz.Guidance(guide, corpus, mutant, shipped=not named)
    searched = _search(groups, options, guidance, console)
    if as_json:
        engines = {scenario.name: kind.value for kind, group in groups.items() for scenario in group}
        print_json({**(searched.test or {}), **searched.totals, "engines": engines})
    raise Finished(searched.exit)


def _extent(seeds: str | None, for_: str | None, seed: int | None) -> tuple[Sequence[int] | None, float | None, int]:
    """Return the range of seeds or the seconds to search, and the first seed for real servers. Raises UserError."""
    if seeds is None and for_ is not None:
        return None, seconds(for_), secrets.randbelow(FRESH_SEEDS) if seed is None else seed
    if seeds is None or for_ is not None:
        raise UserError("give either --seeds A..B or --for DURATION")
    try:
        chosen = variants.seeds_of(seeds)
    except ValueError as problem:
        raise UserError(f"--seeds: found {seeds!r}; expected {problem}") from None
    if seed is not None:
        raise UserError("give either --seed or --seeds")
    return chosen, None, chosen[0]


def _refuse_unusable(given: Collection[str], engines: Collection[Engine]) -> None:
    """Raise UserError for an option that makes no sense for any of the scenarios."""
    if "--corpus" in given and ("--no-guide" in given or Engine.SIMULATION not in engines):
        raise UserError("--corpus is for guided simulations; it cannot be used with --no-guide or a library scenario")
    only_simulates = set(engines) == {Engine.SIMULATION}
    if only_simulates and "--sequences" in given:
        raise UserError("--sequences needs an adapter or a library scenario")
    if only_simulates and "--seed" in given:
        raise UserError("--seed is for real servers; a simulation takes --seeds")


def _announce(groups: Groups, given: Collection[str], console: Console, *, shipped: bool) -> None:
    """Print each scenario's engine, and warn of the options that it ignores."""
    for engine, group in groups.items():
        names = "the shipped lockd scenarios" if shipped else ", ".join(dict.fromkeys(one.name for one in group))
        console.print(Text(indented(f"search      {engine.value}: {names}")), soft_wrap=True)
        for option in dispatch.ignored(engine, given):
            warning = f"warning: {option} has no effect on {names}; its kind of search ({engine.value}) does not use it"
            print(indented(warning), file=sys.stderr)


def _search(groups: Groups, options: Options, guidance: simulated_fuzz.Guidance, console: Console) -> Searched:
    """Run the engines in turn. Every scenario gets an equal share of the time."""
    count = sum(map(len, groups.values()))
    done = []
    for engine, group in groups.items():
        own = replace(
            options,
            for_s=options.for_s and options.for_s * len(group) / count,
            dask=options.dask if engine in dispatch.USED_BY["--engine"] else None,
        )
        match engine:
            case Engine.SIMULATION:
                done.append(simulated_fuzz.run(group, own, guidance, console))
            case Engine.CLUSTER_SEARCH | Engine.LIBRARY_SEARCH:
                done.append(cluster_fuzz.run(group, own, console))
            case Engine.PER_SEED:
                done.append(per_seed_fuzz.run(group, own, console))
        if done[-1].interrupted:
            break
    return dispatch.combined(done)
