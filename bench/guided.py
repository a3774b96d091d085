"""How soon fuzzing finds mutants for which no scenario is meant: guided by what earlier runs reached, and not. For all
of them it may take an hour, so `python -m bench` leaves it out.

python -m bench.guided [--most SECONDS] [--first SEED] [--only unguided|cold|guided] [--corpus DIR] [MUTANT...]

The ways take turns, on one core, with the runs of `fencepost fuzz --for` without scenarios; processor seconds.
`unguided` notes no edges, and so pays nothing for them; `cold` is guided without a corpus; `guided` begins with one,
of which the reading is counted and the making is not. A mutant is found when a claim is violated, and the true node
passes the very same run.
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
from fencepost.scenario import Scenario, load
from fencepost.search import corpus, scenario_schedule
from fencepost.search.fuzz import Guide, jobs_of, work
from fencepost.search.kill_matrix import SEED_STRIDE, SUITED
from fencepost.search.simulation import simulate

MOST_S = 600.0
WAYS = ("unguided", "cold", "guided")


class Search(NamedTuple):
    """`seconds` are infinite where nothing was found."""

    seconds: float
    runs: int
    claims: tuple[str, ...] = ()


def command() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.guided", description=__doc__)
    parser.add_argument("mutants", nargs="*", metavar="MUTANT", default=[])
    parser.add_argument("--most", type=float, default=MOST_S, help="give up after so many seconds of a core")
    parser.add_argument("--first", type=int, default=0, help="no seed of a kind is lower")
    parser.add_argument("--only", choices=WAYS, action="append", help="search in these ways alone")
    parser.add_argument("--corpus", type=Path, default=corpus.shipped(), help="instead of the one that is shipped")
    chosen = parser.parse_args()
    if unknown := set(chosen.mutants) - set(MUTANTS):
        parser.error(f"no mutant {', '.join(sorted(unknown))}; `fencepost mutants list` names them")
    logging.disable(logging.CRITICAL)
    shipped = scenario_schedule.shipped()
    simulate(replace(min(shipped, key=scenario_schedule.cost), place="sim"))  # what is loaded once is nobody's time
    ways: dict[str, list[Search]] = {way: [] for way in WAYS if way in (chosen.only or WAYS)}
    print(f"{'mutant':<28}" + "".join(f"{way + ' s':>12}{'runs':>7}" for way in ways))
    for mutant in chosen.mutants or sorted(set(MUTANTS) - set(SUITED)):
        scenarios = [replace(one, mutant=mutant) for one in shipped]
        # Seeds of its own for each: one lucky run would count for many otherwise.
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
    """Until their mutant is found, for `most_s` at most."""
    planned = jobs_of(scenario_schedule.turns(scenarios, scenario_schedule.SHIPPED_SHARE, first))
    guide = Guide(planned, kept)
    started, runs = time.process_time(), 0
    while time.process_time() - started < most_s:
        ran = work(replace(next(guide if guided else planned), twice=False, edges=guided))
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
