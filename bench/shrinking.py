"""How far and how quickly each mutant's failure shrinks. The goal: at most 3 faults, 12 operations and 3 nodes in 2
minutes.

python -m bench.shrinking [--out bench/shrinking.md [--resume]] [--scenario FILE] [MUTANT...]

It shrinks the run that found the mutant in the kill matrix, or the first failing run of another scenario, on one core,
until the goal is reached or two CPU minutes have passed. Wall-clock seconds are also given, to show the machine's load.
"""

from __future__ import annotations

import argparse
import json
import logging
import os
import time
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from types import MappingProxyType

from fencepost.campaigns.fuzzing.simulated.fuzz import Job
from fencepost.campaigns.fuzzing.simulated.simulated_run import SimulatedRun, simulate
from fencepost.campaigns.lockd_tools import kill_matrix as matrix
from fencepost.campaigns.shrinking import shrink
from fencepost.runs import runner
from fencepost.scenario import Scenario

FAULTS, OPERATIONS, NODES, BUDGET_S = 3, 12, 3, 120.0
#: Mutants that need more nodes. With three nodes one other vote elects a leader anyway, however often it is counted.
MORE_NODES = MappingProxyType({"counts-votes-twice": 4})
#: Mutants that need fewer faults in another scenario than in the one that found them first in the matrix.
SIMPLER = MappingProxyType({"older-term-commit": "short-reigns", "vote-not-persisted": "far-rivals"})
#: The seeds to try for a mutant whose run from the matrix no longer fails.
SEEDS_MAX = 30

#: The kill matrix, which names the run to shrink for each mutant.
MATRIX = Path(__file__).with_name("kill-matrix.json")


@dataclass(frozen=True, slots=True)
class Row:
    """One mutant's shrunk failure. `before` is the number of operations in the original run."""

    mutant: str
    scenario: str
    seed: int
    claim: str
    before: int
    faults: int
    operations: int
    nodes: int
    runs: int
    seconds: float
    cpu_s: float

    @property
    def small(self) -> bool:
        return small(self.mutant, (self.faults, self.operations, self.nodes))

    def line(self) -> str:
        small = "yes" if self.small and self.cpu_s <= BUDGET_S else "no"
        return (
            f"| `{self.mutant}` | {self.scenario}, seed {self.seed} | `{self.claim}` | {self.before} | {self.faults} |"
            f" {self.operations} | {self.nodes} | {self.runs} | {self.seconds:.0f} | {self.cpu_s:.0f} | {small} |"
        )


def found(mutant: str) -> Scenario | None:
    """Return the run that found the mutant according to `bench/kill-matrix.json`."""
    for row in json.loads(MATRIX.read_text(encoding="utf-8"))["rows"]:
        for hunt in row["hunts"]:
            if row["mutant"] == mutant and hunt["claims"] not in ([], ["harness"]):
                seed = hunt["first_seed"] + hunt["seeds"] - 1
                scenario = next(one for one in matrix.scenarios_for(mutant) if one.name == hunt["scenario"])
                return Job(replace(scenario, mutant=mutant, place="sim"), seed).variant()
    return None


def hunted(mutant: str, scenarios: Sequence[Scenario]) -> Scenario | None:
    """Return the first run that violates a claim, trying seeds from 0."""
    for seed in range(SEEDS_MAX):
        for scenario in scenarios:
            plan = Job(replace(scenario, mutant=mutant, place="sim"), seed).variant()
            if simulate(plan).violated:
                return plan
    return None


def measured(mutant: str, scenario: Scenario | None = None) -> Row | None:
    """Shrink the mutant's run from the matrix, or search for a new one if that no longer fails.

    With `scenario`, only runs of that scenario are used.
    """
    if scenario is None and mutant in SIMPLER:
        scenario = next(one for one in matrix.scenarios_for(mutant) if one.name == SIMPLER[mutant])
    plan = found(mutant) if scenario is None else None
    row = None if plan is None else shrunk(mutant, plan)
    scenarios = matrix.scenarios_for(mutant) if scenario is None else [scenario]
    if row is None and (plan := hunted(mutant, scenarios)) is not None:
        row = shrunk(mutant, plan)
    return row


def small(mutant: str, measures: tuple[int, int, int]) -> bool:
    faults, operations, nodes = measures
    return faults <= FAULTS and operations <= OPERATIONS and nodes <= MORE_NODES.get(mutant, NODES)


def shrunk(mutant: str, plan: Scenario) -> Row | None:
    """Shrink the run; None if it violates nothing."""
    started, cpu = time.monotonic(), time.process_time()

    def enough(run: SimulatedRun) -> bool:
        return small(mutant, shrink.measures(run))

    shrinker = shrink.Shrinker(None, lambda _: None, BUDGET_S, clock=time.process_time, enough=enough)
    try:
        shrinker.shrink(plan)
    except shrink.NothingToShrinkError:
        return None
    assert shrinker.best is not None
    assert shrinker.claim is not None
    assert shrinker.first is not None
    took, used = time.monotonic() - started, time.process_time() - cpu
    before, after = shrink.operations(shrinker.first), shrink.measures(shrinker.best)
    where = (plan.name, plan.seed, shrinker.claim)
    return Row(mutant, *where, before, *after, shrinker.tried, round(took, 1), round(used, 1))


def page(rows: list[Row], missing: list[str], load: float) -> str:
    small = sum(row.small and row.cpu_s <= BUDGET_S for row in rows)
    lines = [
        "# How small failures get",
        "",
        f"{small} of {len(rows)} failures of the project's own mutants shrank to at most {FAULTS} faults,"
        f" {OPERATIONS} operations and {NODES} nodes within",
        f"{BUDGET_S:g} CPU seconds. `python -m bench.shrinking` measured this on {os.cpu_count()} cores at a load of"
        f" {load:.1f}.",
        "",
        "*Before* and *operations* count the whole run, including retries and up to three final operations per key.",
        "A repeating fault counts once. `--resume` keeps existing rows, which may come from an earlier version.",
        *(f"`{mutant}` needs at least {nodes} nodes, so that counts as small." for mutant, nodes in MORE_NODES.items()),
        "",
        "| mutant | found in | claim | before | faults | operations | nodes | runs | seconds | CPU s | small |",
        "|---|---|---|---|---|---|---|---|---|---|---|",
        *(row.line() for row in rows),
    ]
    told = {row.mutant for row in rows} | set(missing)
    if others := [name for name in matrix.all_names() if name not in told]:
        lines += ["", f"No row yet: {', '.join(f'`{name}`' for name in others)}."]
    if missing:
        names = ", ".join(f"`{name}`" for name in missing)
        lines += ["", f"Not found in {SEEDS_MAX} seeds, so not shrunk: {names}."]
    return "\n".join([*lines, ""])


def kept(path: Path) -> list[Row]:
    """Return the rows of an earlier run, if there was one."""
    return [Row(**row) for row in json.loads(path.read_text(encoding="utf-8"))] if path.exists() else []


def command() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.shrinking")
    parser.add_argument("mutants", nargs="*")
    parser.add_argument("--out", type=Path)
    parser.add_argument("--resume", action="store_true", help="keep the rows in OUT, and measure the other mutants")
    parser.add_argument(
        "--scenario", type=Path, metavar="FILE", help="search with this scenario instead of the matrix's"
    )
    options = parser.parse_args()
    if options.resume and options.out is None:
        parser.error("--resume needs --out, the file to resume from")
    logging.disable(logging.CRITICAL)
    scenario = None if options.scenario is None else runner.load(options.scenario)
    rows = kept(options.out.with_suffix(".json")) if options.resume else []
    missing: list[str] = []
    done = {row.mutant for row in rows}
    for mutant in [name for name in options.mutants or matrix.all_names() if name not in done]:
        row = measured(mutant, scenario)
        if row is None:
            missing.append(mutant)
            print(f"{mutant}: not found in {SEEDS_MAX} seeds", flush=True)
            continue
        rows = sorted([*rows, row], key=lambda one: one.mutant)
        print(row.line(), flush=True)
        if options.out is not None:
            options.out.write_text(page(rows, missing, os.getloadavg()[2]))
            options.out.with_suffix(".json").write_text(json.dumps([asdict(one) for one in rows], indent=2) + "\n")


if __name__ == "__main__":
    command()
