"""`fencepost test` compared with five seeds of `fencepost fuzz` on the planted Redis locks: bugs found, time and
memory.

python -m bench.request_faults [ADAPTER...] [--times 1] [--no-fuzz]

Memory is the peak proportional set size of the whole process tree. It takes half an hour, so it has no `main` and is
not part of `make bench`.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median
from typing import NamedTuple

import psutil

from bench.libraries import entry

#: Each broken lock, and the request that its failure has to name.
BROKEN = {
    "WatchdogDies": "EVAL",
    "ExistsThenSet": "SET",
    "SetThenExpire": "PEXPIRE",
    "FailsOpen": "SET",
    "RetriesBlindly": "SET",
    "PlainDelete": "DEL",
    "GetThenDelete": "DEL",
    "SwallowsReleaseError": "EVAL",
    "GetThenRenew": "SET",
    "LostWakeup": "SUBSCRIBE",
}
CORRECT = ("Correct", "CorrectRenew", "CorrectWatchdog")
SAMPLE_S = 3


class Measurement(NamedTuple):
    exit_code: int
    seconds: float
    megabytes: float


def measure(*words: str) -> Measurement:
    began, peak = time.monotonic(), 0
    with subprocess.Popen([sys.executable, "-m", "fencepost", *words], stdout=subprocess.DEVNULL) as process:
        root = psutil.Process(process.pid)
        while process.poll() is None:
            peak = max(peak, sum(map(_bytes, [root, *root.children(recursive=True)])))
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(SAMPLE_S)
    return Measurement(process.returncode, time.monotonic() - began, peak / 1e6)


def _bytes(process: psutil.Process) -> int:
    with contextlib.suppress(psutil.Error):
        return process.memory_full_info().pss
    return 0


def row(adapter: str, times: int, store: Path, *, fuzz: bool) -> list[str]:
    tests = [measure("test", adapter, f"--store={store}") for _ in range(times)]
    failures = json.loads((store / "latest" / "test.json").read_text())["failures"]
    seconds = median(one.seconds for one in tests)
    cells = [
        f"`{adapter}`",
        " ".join(str(one.exit_code) for one in tests),
        next((one["request"] for one in failures if one["request"]), ""),
        f"{seconds:.0f}",
        f"{max(one.megabytes for one in tests):.0f}",
        f"{os.getloadavg()[0]:.0f}",
    ]
    if fuzz:
        fuzzed = measure("fuzz", str(entry(adapter, store).file), "--seeds=0..4", f"--store={store}")
        cells += [str(fuzzed.exit_code), f"{fuzzed.seconds / seconds:.1f}"]
    return cells


def compare() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.request_faults", description=__doc__)
    parser.add_argument("adapters", nargs="*", default=[f"planted:{name}" for name in (*BROKEN, *CORRECT)])
    parser.add_argument("--times", type=int, default=1, help="runs of `test` per adapter")
    parser.add_argument("--no-fuzz", action="store_true")
    parser.add_argument("--store", type=Path, help="keep the runs here")
    options = parser.parse_args()
    head = ["adapter", "test: exit codes", "request named", "s", "MB", "load"]
    head += [] if options.no_fuzz else ["fuzz: exit code", "fuzz time / test time"]
    print(f"| {' | '.join(head)} |\n{'|---' * len(head)}|")
    for adapter in options.adapters:
        with tempfile.TemporaryDirectory() as scratch:
            cells = row(adapter, options.times, options.store or Path(scratch), fuzz=not options.no_fuzz)
        print(f"| {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    compare()
