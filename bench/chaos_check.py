"""CPU time of all checks on a generated history with steady load and a fault every 2.5 s. `ratio` compares a history
with one that is four times as long: 4 is linear, and 16 quadratic.

python -m bench.chaos_check
"""

from __future__ import annotations

import time
from dataclasses import replace

import checker
from tests.checker import chaos_history

FAULTS, CALLS_PER_FAULT, GROWTH = 100, 100, 4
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
    calls = FAULTS * CALLS_PER_FAULT
    cpu_s("lease", 0, 10)  # loads the modules
    print(f"{'lock':<10}{'keys':<7}{calls:>8,} calls{GROWTH * calls:>8,} calls  ratio")
    for lock in chaos_history.LOCKS:
        for keys, fresh in KEYS.items():
            short_s = cpu_s(lock, fresh, FAULTS)
            long_s = cpu_s(lock, fresh, GROWTH * FAULTS)
            print(f"{lock:<10}{keys:<7}{short_s:>12.2f} s{long_s:>12.2f} s{long_s / short_s:>7.1f}")


if __name__ == "__main__":
    main()
