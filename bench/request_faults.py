"""`fencepost test` compared with five seeds of `fencepost fuzz` on the planted Redis locks: bugs found, time and
memory.

python -m bench.request_faults [ADAPTER...] [--times 1] [--seeds 5]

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
from collections.abc import Sequence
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
    output: str


def measure(*words: str) -> Measurement:
    began, peak = time.monotonic(), 0
    with (
        tempfile.TemporaryFile("w+") as output,
        subprocess.Popen([sys.executable, "-m", "fencepost", *words], stdout=output) as process,
    ):
        root = psutil.Process(process.pid)
        while process.poll() is None:
            peak = max(peak, sum(map(_bytes, [root, *root.children(recursive=True)])))
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(SAMPLE_S)
        output.seek(0)
        return Measurement(process.returncode, time.monotonic() - began, peak / 1e6, output.read())


def _bytes(process: psutil.Process) -> int:
    with contextlib.suppress(psutil.Error):
        return int(process.memory_full_info().pss)
    return 0


def _cells(runs: Sequence[Measurement]) -> list[str]:
    codes = " ".join(str(one.exit_code) for one in runs)
    return [codes, f"{median(one.seconds for one in runs):.0f}", f"{max(one.megabytes for one in runs):.0f}"]


def row(adapter: str, times: int, seeds: int, store: Path) -> list[str]:
    tests = [measure("test", adapter, "--json", "--quiet", f"--store={store}") for _ in range(times)]
    failures = [json.loads(one.output or "{}").get("failures", ()) for one in tests]
    named = dict.fromkeys(next((one["request"] for one in found if one["request"]), "none") for found in failures)
    cells = [f"`{adapter}`", f"{os.getloadavg()[0]:.0f}", "; ".join(named), *_cells(tests)]
    if seeds:
        file = entry(adapter, store).file
        cells += _cells([measure("fuzz", str(file), f"--seeds=0..{seeds - 1}", f"--store={store}")])
    return cells


def compare() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.request_faults", description=__doc__)
    parser.add_argument("adapters", nargs="*", default=[f"planted:{name}" for name in (*BROKEN, *CORRECT)])
    parser.add_argument("--times", type=int, default=1, help="runs of `test` per adapter")
    parser.add_argument("--seeds", type=int, default=5, help="seeds of `fuzz` per adapter; 0 leaves it out")
    parser.add_argument("--store", type=Path, help="keep the runs here")
    options = parser.parse_args()
    head = ["adapter", "load", "request named", "`test`: exit code", "s", "MB"]
    head += ["`fuzz`: exit code", "s", "MB"] if options.seeds else []
    print(f"| {' | '.join(head)} |\n{'|---' * len(head)}|")
    for adapter in options.adapters:
        with tempfile.TemporaryDirectory() as scratch:
            cells = row(adapter, options.times, options.seeds, options.store or Path(scratch))
        print(f"| {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    compare()
