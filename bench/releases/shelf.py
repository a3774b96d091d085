"""Runs the published bugs as stories, on the faulty release and on its control, and prints a table.

python -m bench.releases.shelf [BUG...] [--times 10] [--controls 1]
"""

from __future__ import annotations

import argparse
import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from bench.releases import images
from bench.releases.bugs import BUGS, Release

STORIES = {file.stem: file for file in sorted(Path(__file__).parent.glob("*/*.yaml")) if "compose" not in file.stem}


class Trial(NamedTuple):
    exit_code: int
    violated: frozenset[str]
    seconds: float


def lines(name: str) -> int:
    return sum(not line.startswith("#") for line in STORIES[name].read_text().splitlines())


def row(name: str, faulty: Sequence[Trial], controls: Sequence[Trial]) -> str:
    """Return a story's row of the table. A run fails only by the bug's own symptom."""
    symptom = BUGS[name].claims if name in BUGS else ("agreement",)
    failed_s = [trial.seconds for trial in faulty if trial.violated.intersection(symptom)]
    passed = sum(trial.exit_code == 0 for trial in controls)
    median = f"{statistics.median(failed_s):.0f} s" if failed_s else "-"
    return f"| {name} | {lines(name)} | {len(failed_s)} of {len(faulty)} | {median} | {passed} of {len(controls)} |"


def _trial(name: str, seed: int, store: Path, *, control: bool) -> Trial:
    file = STORIES[name]
    release: Release | None = None
    if name in BUGS:
        release = BUGS[name].control if control else BUGS[name].buggy
        images.ensure(release.image)
    elif control:  # lockd itself
        kept = [line for line in file.read_text().splitlines(keepends=True) if not line.startswith("mutant:")]
        file = store / file.name
        file.write_text("".join(kept))
    options = [f"--seed={seed}", f"--store={store}", "--json", *([] if control else ["--stop-at-first"])]
    environment = os.environ | ({} if release is None else release.variables)
    started = time.monotonic()
    done = subprocess.run(
        [sys.executable, "-m", "fencepost", "run", file, *options], env=environment, capture_output=True, check=False
    )
    claims = json.loads(done.stdout or "{}").get("claims", {})
    violated = frozenset(claim for claim, result in claims.items() if result["verdict"] == "invalid")
    trial = Trial(done.returncode, violated, time.monotonic() - started)
    outcome = f"exit {trial.exit_code} after {trial.seconds:.0f} s at load {os.getloadavg()[0]:.0f}"
    print(f"{name}{' (control)' * control}, seed {seed}: {outcome}", *sorted(violated), file=sys.stderr)
    return trial


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.releases.shelf", description=__doc__.partition("\n")[0])
    parser.add_argument("bugs", nargs="*", metavar="BUG", help=f"default: {', '.join(STORIES)}")
    parser.add_argument("--times", type=int, default=3, help="runs on the faulty release (default: %(default)s)")
    parser.add_argument("--controls", type=int, default=1, help="runs on the control (default: %(default)s)")
    parser.add_argument("--store", type=Path, default=Path("build/shelf"), help="default: %(default)s")
    options = parser.parse_args()
    if unknown := set(options.bugs) - STORIES.keys():
        parser.error(f"no story for {', '.join(sorted(unknown))}; choose from {', '.join(STORIES)}")
    options.store.mkdir(parents=True, exist_ok=True)
    print("| story | lines | failed | median time | control passed |\n|---|---|---|---|---|")
    for name in options.bugs or STORIES:
        faulty = [_trial(name, seed + 1, options.store, control=False) for seed in range(options.times)]
        controls = [_trial(name, seed + 1, options.store, control=True) for seed in range(options.controls)]
        print(row(name, faulty, controls), flush=True)


if __name__ == "__main__":
    main()
