"""Measures how often a nightly suite calls an unfixed race "Fixed", and how many nights a real fix takes.

    python -m bench.false_fixes TEAMS [--suite]

Each team finds a race, commits unrelated code on 30 days, and then fixes it. By default, coin flips go to a finding's
record and its judge. With `--suite`, each night is a whole `fencepost suite` on simulated clusters.
"""

from __future__ import annotations

import itertools
import random
import shutil
import statistics
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from fencepost.campaigns.replays.decision import RUNS_MAX
from fencepost.findings import replay_record
from fencepost.findings.replay_record import Tally
from fencepost.results.evidence import SAMPLE, ReplayCounts, Risk
from tests.fencepost.suites.team import QUEUE, UNFAIR, Runs, Team

NIGHTS, RATES = 30, (0.1, 0.3, 0.7, 1.0)
#: Runs one night on code that shows the bug at the given rate, and returns whether the bug is called fixed.
Night = Callable[[float], bool]


def nights_to_fix(night: Night, rate: float) -> int | None:
    """Return how many nights the real fix takes; None if the bug was called fixed before it."""
    if any(night(rate) for _ in range(NIGHTS)):
        return None
    return next(count for count in itertools.count(1) if night(0))


def of_coins(rate: float, seed: int, runs_max: int = RUNS_MAX) -> Night:
    """Return the nights of a team that has found the bug, and has time for `runs_max` runs of its replay."""
    draws = random.Random(seed)
    start = ReplayCounts(1 + sum(draws.random() < rate for _ in range(SAMPLE - 1)), SAMPLE)
    record: list[Tally] = []

    def night(rate: float) -> bool:
        left = replay_record.evidence(record, "story", start).runs_left(Risk.NIGHTLY) or 0
        runs = min(left, runs_max)
        hit = next((run for run in range(1, runs + 1) if draws.random() < rate), 0)
        record.append(Tally(str(len(record)), "", bool(hit), "story", int(hit > 0), hit or runs))
        return not hit and runs == left

    return night


def of_suite(rate: float, seed: int, folder: Path, runs: Runs) -> Night:
    """Return the nights of a team whose suite has found the bug."""
    folder.mkdir()
    team = Team(folder, runs, seed, queue=QUEUE)

    def night(rate: float) -> bool:
        team.rates[UNFAIR] = rate
        team.night()
        shutil.rmtree(folder / "store/queue")
        return any(finding.gone for finding in team.findings)

    while not team.findings:
        night(rate)
    return night


def _report(title: str, results: list[int | None]) -> None:
    nights = [count for count in results if count is not None]
    false = f"{results.count(None)} of {len(results)} falsely fixed"
    print(f"{title}: {false}; a fix takes {statistics.median(nights):g} nights, at most {max(nights)}", flush=True)


def main() -> None:
    seeds = range(int(sys.argv[1]))
    if "--suite" not in sys.argv:
        for rate, runs_max in itertools.product(RATES, (RUNS_MAX, 10)):
            teams = (of_coins(rate, seed, runs_max) for seed in seeds)
            _report(f"{rate:.0%}, {runs_max} runs a night", [nights_to_fix(night, rate) for night in teams])
        return
    with tempfile.TemporaryDirectory() as scratch:
        runs = Runs(Path(scratch, "runs"))
        for rate in RATES[:-1]:
            teams = (of_suite(rate, seed, Path(scratch, f"{rate}-{seed}"), runs) for seed in seeds)
            _report(f"{rate:.0%}", [nights_to_fix(night, rate) for night in teams])


if __name__ == "__main__":
    main()
