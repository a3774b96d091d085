"""The part of `fencepost fuzz` that starts real servers for each seed."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from pathlib import Path

from rich.console import Console

from fencepost.campaigns.fuzzing import summary
from fencepost.campaigns.fuzzing.dispatch import Options, Searched
from fencepost.campaigns.fuzzing.simulated.fuzz import JobResult
from fencepost.gates.suites import per_seed
from fencepost.output import terminal
from fencepost.scenario import Scenario


def run(scenarios: Sequence[Scenario], options: Options, console: Console) -> Searched:
    console.print(f"seed        {options.seed}", highlight=False)
    seeds = itertools.count(options.seed) if options.seeds is None else options.seeds
    search = per_seed.Search(scenarios, seeds, keep_going=options.keep_going, for_s=options.for_s)
    folders = []

    def report(ran: JobResult, folder: Path | None) -> None:
        folders.append(str(folder))
        kind = "failed" if ran.failure is not None else "violation" if ran.violated else "nothing"
        line = f"{kind:<12}{ran.scenario}, seed {ran.seed}: {ran.message}  {folder}"
        console.print(line, markup=False, highlight=False, soft_wrap=True)

    tally = search.run(options.jobs or search.jobs, options.store, report)
    shown = summary.of(tally, folders, options.store)
    terminal.show(shown, console, verbose=options.verbose)
    if console.quiet and not options.as_json:
        print(shown.headline)
    return Searched({**tally.to_dict(), "folders": folders})
