"""The overhead of a two-second run on five real nodes, optionally against another version.

python -m bench.short_runs [--before CHECKOUT] [--runs N]

Medians of alternating runs. On a busy machine, compare the CPU time and the duration of the final phase, which mostly
waits.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

FENCEPOST = "import sys; sys.argv[0] = 'fencepost'; from fencepost.cli import main; main()"
OWN_S = 2
SCENARIO = f"""
name: short
nodes: 5
seed: 1
time_limit: {OWN_S}s
workload: {{kind: mutex, clients: 6, keys: 3, rate: 100/s, lease: 1s, hold: 5ms..40ms, timeout: 1s}}
checks: [linearizable, mutual-exclusion, fencing]
"""


def main(arguments: list[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--before", type=Path, help="a checkout of the version to compare with")
    parser.add_argument("--runs", type=int, default=5)
    chosen = parser.parse_args([] if arguments is None else arguments)
    checkouts = {"this version": Path(__file__).parents[1], **({"before": chosen.before} if chosen.before else {})}
    measured: dict[str, list[tuple[float, float, float]]] = {name: [] for name in checkouts}
    for _ in range(chosen.runs):
        for name, checkout in checkouts.items():
            measured[name].append(_measure(checkout))
    print(f"{'':<14}{'beyond its own time':>20}{'processor':>12}{'final operations':>18}")
    for name, runs in measured.items():
        beyond, processor, final = (median(part) for part in zip(*runs, strict=True))
        print(f"{name:<14}{beyond:>18.1f} s{processor:>10.1f} s{final:>16.2f} s")


def _measure(checkout: Path) -> tuple[float, float, float]:
    """Return one run's overhead, CPU time and final-phase duration, in seconds."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "short.yaml").write_text(SCENARIO)
        # Allow cached bytecode, as in an installed package.
        environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
        command = [sys.executable, "-c", FENCEPOST, "run", str(folder / "short.yaml"), "--store", str(folder / "store")]
        began = time.monotonic()
        with subprocess.Popen(
            command, stdout=subprocess.DEVNULL, env={**environment, "PYTHONPATH": str(checkout)}, cwd=checkout
        ) as process:
            _, status, used = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
        beyond = time.monotonic() - began - OWN_S
        if process.returncode:
            raise SystemExit(f"{checkout}: the run ended with {process.returncode}")
        return beyond, used.ru_utime + used.ru_stime, _final_s(folder / "store" / "latest" / "history.jsonl")


def _final_s(history: Path) -> float:
    """Return the duration of the final phase in seconds."""
    events = map(json.loads, history.read_text().splitlines())
    phases = {event["value"]["name"]: event["time"] / 1e9 for event in events if event["f"] == "phase"}
    return phases["end"] - phases["final"]


if __name__ == "__main__":
    main(sys.argv[1:])
