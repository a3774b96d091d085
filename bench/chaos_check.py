"""CPU time of all checks on a generated history with steady load and a fault every 2.5 s. `ratio` compares a history
with one that is ten times as long: 10 is linear, and 100 quadratic.

python -m bench.chaos_check [--calls 40000] [--locks session] [--keys five]
"""

from __future__ import annotations

import argparse
import time
from dataclasses import replace

import checker
from tests.checker import chaos_history

CALLS_PER_FAULT, GROWTH = 100, 10
#: The share of acquires that use a new key.
KEYS = {"five": 0.0, "fresh": 0.95}


def cpu_s(lock: str, fresh: float, faults: int) -> float:
    history = checker.History.of(chaos_history.events(faults, CALLS_PER_FAULT, fresh))
    # Otherwise only the longer history would be prefiltered.
    options = replace(chaos_history.options(lock), prefilter=True)
    began = time.process_time()
    results = checker.check(history, chaos_history.CLAIMS, options)
    assert not results.violated, results.violated
    return time.process_time() - began


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.chaos_check")
    parser.add_argument("--calls", type=int, default=10_000, help="of the shorter history; default: %(default)s")
    parser.add_argument("--locks", nargs="+", choices=chaos_history.LOCKS, default=list(chaos_history.LOCKS))
    parser.add_argument("--keys", nargs="+", choices=KEYS, default=list(KEYS))
    options = parser.parse_args()
    faults = max(1, options.calls // CALLS_PER_FAULT)
    calls = faults * CALLS_PER_FAULT
    cpu_s("lease", 0, 10)  # loads the modules
    print(f"{'lock':<10}{'keys':<7}{calls:>8,} calls{GROWTH * calls:>8,} calls  ratio")
    for lock in options.locks:
        for keys in options.keys:
            short_s = cpu_s(lock, KEYS[keys], faults)
            long_s = cpu_s(lock, KEYS[keys], GROWTH * faults)
            print(f"{lock:<10}{keys:<7}{short_s:>12.2f} s{long_s:>12.2f} s{long_s / short_s:>7.1f}")


if __name__ == "__main__":
    main()
