"""Whether findings tell the planted Redis locks apart, and stay the same from run to run.

python -m bench.finding_pairs DIR [ADAPTER...] [--nights 1]

Each lock runs as a suite with `--fail-on new`, under one adapter name, so that only the bug differs. Results that DIR
already has are reused. It takes a quarter of an hour, so it has no `main` and is not part of `make bench`.
"""

from __future__ import annotations

import argparse
import itertools
import json
import subprocess
import sys
from pathlib import Path

from bench.request_faults import BROKEN
from fencepost.scenario.adapters import SHIPPED


def night(folder: Path, name: str, number: int) -> dict[str, str]:
    """Run the lock's suite unless that night's summary exists. Return the state of each finding that it showed."""
    summary = folder / name / f"night-{number}.json"
    if not summary.exists():
        summary.parent.mkdir(parents=True, exist_ok=True)
        source = (SHIPPED / "planted.py").read_text()
        (summary.parent / "mine.py").write_text(f"{source}\n\nclass Mine({name}):\n    pass\n")
        (summary.parent / "mine.yaml").write_text("library: mine:Mine\ntest: {}\n")
        command = ["suite", "mine.yaml", "--quiet", "--fail-on=new", f"--seed={number}", f"--summary={summary.name}"]
        subprocess.run([sys.executable, "-m", "fencepost", *command], cwd=summary.parent, check=False)
    result = json.loads(summary.read_text())
    if not result["complete"]:
        print(f"{name}, night {number}: {'; '.join(result['gaps'])}")
    return {one["id"]: one["state"] for one in result["findings"] if one["state"] in ("new", "ongoing")}


def compare(folder: Path, names: list[str], nights: int) -> None:
    shown = {}
    for name in names:
        states = [night(folder, name, number) for number in range(1, nights + 1)]
        shown[name] = set(states[0])
        new = [[*one.values()].count("new") for one in states]
        print(f"{name}: {' '.join(states[0]) or 'no finding'}; new findings per night: {new}")
    pairs = [*itertools.permutations(names, 2)]
    hidden = [(first, second) for first, second in pairs if shown[second] <= shown[first]]
    print(f"{len(pairs) - len(hidden)} of {len(pairs)} ordered pairs are told apart")
    for first, second in hidden:
        print(f"accepting {first} lets {second} pass")


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("folder", type=Path)
    parser.add_argument("adapters", nargs="*", default=[*BROKEN])
    parser.add_argument("--nights", type=int, default=1)
    arguments = parser.parse_args()
    compare(arguments.folder, arguments.adapters, arguments.nights)
