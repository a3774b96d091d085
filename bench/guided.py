"""How quickly fuzzing finds the mutants that have no dedicated scenario, with and without coverage guidance. All
mutants together may take an hour, so `python -m bench` skips this.

python -m bench.guided [--most SECONDS] [--first SEED] [--only unguided|cold|guided] [--corpus DIR] [MUTANT...]

The modes alternate on one core, using the runs of `fencepost fuzz --for` without scenarios; times are CPU seconds.
`unguided` records no coverage and so has no overhead. `cold` is guided without a corpus. `guided` starts from a corpus,
whose loading is counted but not its creation. A mutant is found when a claim is violated and the unmutated node passes
the same run.
"""

from __future__ import annotations

import argparse
import logging
import math
import statistics
import time
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from cluster.mutants import MUTANTS
from fencepost.campaigns.fuzzing.simulated import corpus, fuzz_scheduler
from fencepost.campaigns.fuzzing.simulated.fuzz import CoverageGuide, jobs_of, run_job
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.campaigns.lockd_tools.kill_matrix import SEED_STRIDE, TARGETED_SCENARIOS
from fencepost.scenario import Scenario, load

MOST_S = 600.0
WAYS = ("unguided", "cold", "guided")


class Search(NamedTuple):
    """The result of one search. `seconds` is infinite if nothing was found."""

    seconds: float
    runs: int
    claims: tuple[str, ...] = ()


def command() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.guided", description=__doc__)
    parser.add_argument("mutants", nargs="*", metavar="MUTANT", default=[])
    parser.add_argument("--most", type=float, default=MOST_S, help="give up after this many CPU seconds")
    parser.add_argument("--first", type=int, default=0, help="the lowest seed")
    parser.add_argument("--only", choices=WAYS, action="append", help="run only these modes")
    parser.add_argument(
        "--corpus", type=Path, default=corpus.shipped(), help="use this corpus instead of the shipped one"
    )
    chosen = parser.parse_args()
    if unknown := set(chosen.mutants) - set(MUTANTS):
        parser.error(f"no mutant {', '.join(sorted(unknown))}; `fencepost mutants list` names them")
    logging.disable(logging.CRITICAL)
    shipped = fuzz_scheduler.shipped()
    simulate(replace(min(shipped, key=fuzz_scheduler.cost), place="sim"))  # warm up, so that imports are not timed
    ways: dict[str, list[Search]] = {way: [] for way in WAYS if way in (chosen.only or WAYS)}
    print(f"{'mutant':<28}" + "".join(f"{way + ' s':>12}{'runs':>7}" for way in ways))
    for mutant in chosen.mutants or sorted(set(MUTANTS) - set(TARGETED_SCENARIOS)):
        scenarios = [replace(one, mutant=mutant) for one in shipped]
        # Each mutant gets its own seeds, or one lucky seed would count many times.
        first = chosen.first + SEED_STRIDE * sorted(MUTANTS).index(mutant)
        for way, searches in ways.items():
            kept = (replace(load(file), mutant=mutant) for file in corpus.files(chosen.corpus) if way == "guided")
            searches.append(search(scenarios, first, chosen.most, kept, guided=way != "unguided"))
        row = [searches[-1] for searches in ways.values()]
        claims = ", ".join(dict.fromkeys(claim for one in row for claim in one.claims))
        print(f"{mutant:<28}" + "".join(f"{one.seconds:>12.2f}{one.runs:>7}" for one in row), claims, flush=True)
    for way, searches in ways.items():
        found = sum(bool(one.claims) for one in searches)
        minutes = sum(one.seconds if one.claims else chosen.most for one in searches) / 60
        median = statistics.median(one.seconds for one in searches)
        print(f"{way}: {found} of {len(searches)} found, {found / minutes:.1f} a minute; median {median:.2f} s")


def search(
    scenarios: Sequence[Scenario], first: int, most_s: float, kept: Iterable[Scenario], *, guided: bool
) -> Search:
    """Fuzz until the scenarios' mutant is found, for at most `most_s` CPU seconds."""
    planned = jobs_of(fuzz_scheduler.schedule(scenarios, fuzz_scheduler.SHIPPED_SHARE, first))
    guide = CoverageGuide(planned, kept)
    started, runs = time.process_time(), 0
    while time.process_time() - started < most_s:
        ran = run_job(replace(next(guide if guided else planned), twice=False, edges=guided))
        runs += 1
        if ran.finding:
            took = time.process_time() - started
            assert ran.plan is not None
            true = simulate(replace(ran.plan, mutant=None))
            if ran.violated and not true.violated and true.failure is None:
                return Search(took, runs, ran.violated)
            print(f"not counted: {ran.scenario}, seed {ran.seed}: {ran.failure or 'the true node fails as well'}")
        if guided:
            guide.learn(ran)
    return Search(math.inf, runs)


if __name__ == "__main__":
    command()
