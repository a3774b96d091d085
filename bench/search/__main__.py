"""Measures how many mutants of lockd a cluster search finds, against simulated minutes.

python -m bench.search named|fresh|correct [--timer] [--seeds 6] [--jobs 2] [--results FILE]
"""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import msgspec

from bench.search import fresh_mutants, mutants, tables
from bench.search.nodes import SPEEDS
from bench.search.simulation import Result, Search, simulate
from cluster.mutants import MUTANTS


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench.search", description=__doc__.partition("\n")[0])
    parser.add_argument(
        "mutants",
        nargs="+",
        choices=("named", "fresh", mutants.CORRECT, *MUTANTS, *fresh_mutants.candidates()),
        metavar="NAME",
        help="named, fresh, correct, or a mutant",
    )
    parser.add_argument("--draw", type=int, default=1, help="the seed of the fresh mutants (default: 1)")
    parser.add_argument("--count", type=int, default=12, help="how many fresh mutants (default: 12)")
    parser.add_argument("--timer", action="store_true", help="run the baseline: random faults on a timer")
    parser.add_argument("--seeds", type=int, default=6, help="how many seeds for each mutant (default: 6)")
    parser.add_argument("--seed", type=int, default=1, help="the first seed (default: 1)")
    parser.add_argument("--speed", choices=SPEEDS, help="default: fast for odd seeds, and slow for even ones")
    parser.add_argument("--minutes", type=float, default=10, help="each search's simulated time (default: 10)")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="default: one per core")
    parser.add_argument("--results", type=Path, help="append each result to this file, and reuse those that it has")
    options = parser.parse_args()
    if min(options.seeds, options.minutes, options.jobs) <= 0:
        parser.error("--seeds, --minutes and --jobs must be positive")
    return options


def _mutants(options: argparse.Namespace) -> Iterator[str]:
    for name in options.mutants:
        if name == "fresh":
            yield from fresh_mutants.generate(options.draw, options.count)
        else:
            yield from mutants.NAMED if name == "named" else [name]


def _searches(options: argparse.Namespace) -> Iterator[Search]:
    names = list(_mutants(options))
    for seed in range(options.seed, options.seed + options.seeds):
        speed = options.speed or ("fast" if seed % 2 else "slow")
        for mutant in names:
            yield Search(mutant, speed, seed, 60 * options.minutes, options.timer)


def _results(searches: Sequence[Search], jobs: int, file: Path) -> list[Result]:
    stored = msgspec.json.Decoder(Result).decode_lines(file.read_bytes()) if file.exists() else []
    results = {result.search: result for result in stored}
    with ProcessPoolExecutor(jobs) as pool, file.open("ab", buffering=0) as output:
        for result in pool.map(simulate, [search for search in searches if search not in results]):
            results[result.search] = result
            output.write(msgspec.json.encode(result) + b"\n")
            print(tables.line(result), file=sys.stderr)
    return [results[search] for search in searches]


def compare() -> int:
    """Print the tables, and return 1 if a search of the correct lockd did not pass."""
    options = _options()
    results = _results(list(_searches(options)), options.jobs, options.results or Path(os.devnull))
    print(*tables.by_mutant(results), "", *tables.by_minute(results), sep="\n")
    return int(any(result.exit_code for result in results if result.search.mutant == mutants.CORRECT))


if __name__ == "__main__":
    if __debug__:  # lockd's own assertions would give some mutants away
        os.execv(sys.executable, [sys.executable, "-O", "-m", "bench.search", *sys.argv[1:]])
    sys.exit(compare())
