"""Measures whether nights tell the bugs of the Raft service apart, and whether their replays show them again.

pairs     A is known, and a commit adds B. The night should be red. After A's fix, only A should be fixed.
nights    One bug, over five nights with unrelated commits. It should be new once.
replays   Whether `repro` shows each bug that a search reports within a minute, as the same bug.

Each finished command is recorded in the directory, so the same command line resumes an interrupted measurement.
A commit is a change of the containers' environment.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bench.raft_service import image
from bench.raft_service.measurement import CORRECT

PAIRS, NIGHTS, REPLAY_S = 6, 5, 60
#: A fix takes ten clean runs or more, and a night gives its replays half of its time.
FIX_NIGHTS_MAX = 4


@dataclass(frozen=True)
class Project:
    """A copy of the benchmark's project, with its store and the results of its finished commands."""

    folder: Path
    seed: int
    seconds: int

    def run(self, step: str, bugs: Sequence[str], *arguments: str, limit_s: float | None = None) -> dict[str, Any]:
        """Return the JSON of a command, with its `exit` code and `wall_s`. It runs unless it has finished before."""
        record = self.folder / f"{step}.json"
        if not record.exists():
            self._prepare(step)
            record.write_text(json.dumps(self._command(step, bugs, arguments, limit_s)))
        return dict(json.loads(record.read_text()))

    def _prepare(self, step: str) -> None:
        """Create the project, and forget the bugs that an interrupted attempt at this step has filed."""
        findings, before = self.folder / "store/findings", self.folder / f"store/.before-{step}"
        shutil.copytree(image.HERE / "project", self.folder, dirs_exist_ok=True)
        findings.mkdir(parents=True, exist_ok=True)
        if before.exists():
            shutil.rmtree(findings)
            shutil.copytree(before, findings)
        else:
            shutil.copytree(findings, before)

    def _command(
        self, step: str, bugs: Sequence[str], arguments: Sequence[str], limit_s: float | None
    ) -> dict[str, Any]:
        variables = os.environ | {"BUG": ",".join(bugs), "COMMIT": step}
        command = [sys.executable, "-m", "fencepost", *arguments, "--json"]
        output, began_s = self.folder / f"{step}.out", time.monotonic()
        with output.open("w") as out, (self.folder / f"{step}.txt").open("w") as log:
            # In a session of its own, so that Ctrl-C reaches it once.
            process = subprocess.Popen(
                command, cwd=self.folder, env=variables, stdout=out, stderr=log, start_new_session=True
            )
            try:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(limit_s)
            finally:
                process.send_signal(signal.SIGINT)
                process.wait()
        if process.returncode >= 254:
            sys.exit(f"{step} broke down; see {log.name}")
        return {
            **json.loads(output.read_text() or "{}"),
            "exit": process.returncode,
            "wall_s": time.monotonic() - began_s,
        }

    def night(self, number: int, *bugs: str) -> dict[str, str]:
        """Print a night's result, and return the state of each finding."""
        options = "--fail-on=new", f"--for={self.seconds}s", "--jobs=1", f"--seed={self.seed + number}"
        result = self.run(f"night-{number}", bugs, "suite", "search.yaml", *options)
        states = {finding["id"]: finding["state"] for finding in result["findings"]}
        print(f"  night {number} with {' and '.join(bugs)}: exit {result['exit']}, {states}", flush=True)
        return states


def _with_state(states: dict[str, str], wanted: str) -> set[str]:
    return {name for name, state in states.items() if state == wanted}


def pair(project: Project, first: str, second: str) -> str:
    if not (known := _with_state(project.night(1, first), "new")):
        return "A did not show"
    added = _with_state(project.night(2, first, second), "new")
    searches = (run for run in project.run("night-2", ())["runs"] if not run.get("variant"))
    if not added:
        has_violation = any(run["status"] == "violation" for run in searches)
        return "GREEN, and the search's violations were filed under A" if has_violation else "B did not show"
    for number in range(3, 3 + FIX_NIGHTS_MAX):
        if known <= (fixed := _with_state(project.night(number, second), "resolved")):
            break
    counts = [f"{len(bugs & fixed)} of {len(bugs)}" for bugs in (known, added)]
    return f"red; after A's fix, {counts[0]} known and {counts[1]} added bugs are fixed"


def nights(project: Project, bug: str) -> str:
    red = sum("new" in project.night(number, bug).values() for number in range(1, NIGHTS + 1))
    return f"new in {red} of {NIGHTS} nights"


def replays(project: Project, bug: str) -> str:
    if not (reported := sorted(project.night(1, bug))):
        return "not reported"
    lines = []
    for name in reported:
        result = project.run(f"repro-{name}", [bug], "repro", name, limit_s=2 * REPLAY_S)
        verdict = "in time" if result.get("reproduced") and result["wall_s"] <= REPLAY_S else "MISSED"
        lines.append(f"{verdict}: {name} {result.get('result', 'interrupted')} after {result['wall_s']:.0f} s")
    return "; ".join(lines)


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.raft_service.identity", description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("measurement", choices=("pairs", "nights", "replays"))
    parser.add_argument("directory", type=Path)
    parser.add_argument(
        "--bugs", nargs="+", choices=(CORRECT, *image.BUGS), metavar="BUG", help="instead of drawn ones"
    )
    parser.add_argument("--seconds", type=int, default=400, help="of each night (default: 400)")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    count = {"pairs": 2 * PAIRS, "nights": 1, "replays": len(image.BUGS)}[options.measurement]
    bugs = options.bugs or random.Random(options.seed).sample(list(image.BUGS), count)
    size = 2 if options.measurement == "pairs" else 1
    if len(bugs) % size:
        parser.error("pairs needs an even number of --bugs")
    image.build()
    for start in range(0, len(bugs), size):
        chosen = bugs[start : start + size]
        name = "+".join(chosen)
        project = Project(
            options.directory / f"{name}.{options.seed}.{options.seconds}s", options.seed, options.seconds
        )
        measure = {"pairs": pair, "nights": nights, "replays": replays}[options.measurement]
        print(f"{name}: {measure(project, *chosen)}", flush=True)


if __name__ == "__main__":
    main()
