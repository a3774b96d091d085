"""CPU time and memory of `fencepost check` on long histories and on many keys, optionally against another version.

python -m bench.files [--before CHECKOUT] [--huge]

It reports the CPU seconds of all processes, and the peak memory of the largest. `--huge` adds 10,000,000 operations.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from bench.histories import write_simulated

#: Operations and keys.
SIZES = [(200_000, 10), (200_000, 20_000), (400_000, 100_000)]
HUGE = (10_000_000, 10)

CHECK = "import sys; sys.argv[0] = 'fencepost'; from fencepost.cli import main; main()"


def main(arguments: list[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--before", type=Path, help="a checkout of the version to compare with")
    parser.add_argument("--huge", action="store_true")
    chosen = parser.parse_args([] if arguments is None else arguments)
    print("fencepost check: CPU seconds and peak memory")
    print(f"{'operations':>10} {'keys':>7} {'seconds':>8} {'MB':>6}" + "   before     MB  ratio" * bool(chosen.before))
    for operations, keys in [*SIZES, *([HUGE] if chosen.huge else [])]:
        with tempfile.TemporaryDirectory() as folder:
            path = Path(folder) / "history.jsonl"
            write_simulated(path, operations, keys=keys, processes=30, unknown_share=0.01, seed=1)
            seconds, megabytes = _measure(path, Path(__file__).parents[1])
            print(f"{operations:>10} {keys:>7} {seconds:>8.1f} {megabytes:>6.0f}", end="", flush=True)
            if chosen.before:
                before, more = _measure(path, chosen.before)
                print(f" {before:>8.1f} {more:>6.0f} {before / seconds:>6.1f}", end="")
            print(flush=True)


def _measure(history: Path, checkout: Path) -> tuple[float, float]:
    """Return the CPU seconds and megabytes of one check."""
    environment = {**os.environ, "PYTHONPATH": str(checkout)}
    command = [sys.executable, "-c", CHECK, "check", str(history), "--jobs", "1"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, env=environment, cwd=checkout) as process:
        _, status, used = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode not in (0, 1, 2):
        raise SystemExit(f"{checkout}: check ended with {process.returncode}")
    return used.ru_utime + used.ru_stime, used.ru_maxrss / 1024


if __name__ == "__main__":
    main(sys.argv[1:])
