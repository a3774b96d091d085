"""Measures whether nights tell the bugs of the Raft service apart, and whether their replays show them again.

pairs     A is known, and a commit adds B. The night should be red.
fixes     The same pairs, and then A's fix. Only A should be fixed. Replays decide that, so those nights end after them.
nights    One bug, over five nights with unrelated commits. It should be new once.
replays   Whether `repro` shows each bug that a night reports within a minute, as the same bug.

Each finished command is recorded in the directory. So the measurements share their nights, and the same command line
resumes an interrupted one. A commit is a change of the containers' environment.
"""

from __future__ import annotations

import argparse
import itertools
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bench.raft_service import image

PAIRS, NIGHTS, REPLAY_S = 6, 5, 60
#: So many bugs take turns as A.
KNOWN = 2
#: A fix takes ten clean runs or more, and a night gives its replays half of its time.
FIX_NIGHT_S, FIX_NIGHTS_MAX = 780, 4
#: Searches of 150 s have missed these, so none is drawn.
RARE = "late-vote-counted", "old-leader-accepted", "vote-not-persisted"
POLL_S = 0.2


@dataclass(frozen=True)
class Step:
    """A finished command, with the name of its directory and its JSON, `exit` code and `wall_s`."""

    name: str
    result: dict[str, Any]

    def bugs(self, state: str) -> set[str]:
        return {finding["id"] for finding in self.result["findings"] if finding["state"] == state}


@dataclass
class Project:
    """A copy of the benchmark's project. Each command has its own store there."""

    folder: Path
    seed: int
    seconds: int
    commands_left: int

    def run(
        self,
        name: str,
        after: Step | None,
        bugs: Sequence[str],
        arguments: Sequence[str],
        is_over: Callable[[float, str], bool],
    ) -> Step:
        """Run a command on the findings of an earlier one, unless it has finished before.

        `is_over` gets its seconds and its progress so far, and interrupts it.
        """
        store = self.folder / name
        record = store / "step.json"
        if not record.exists():
            if not self.commands_left:
                sys.exit(f"stopped before {name}")
            self.commands_left -= 1
            shutil.rmtree(store, ignore_errors=True)
            (store / "findings").mkdir(parents=True)
            if after is not None:
                shutil.copytree(self.folder / after.name / "findings", store / "findings", dirs_exist_ok=True)
            record.write_text(json.dumps(self._command(store, bugs, arguments, is_over)))
        return Step(name, json.loads(record.read_text()))

    def _command(
        self, store: Path, bugs: Sequence[str], arguments: Sequence[str], is_over: Callable[[float, str], bool]
    ) -> dict[str, Any]:
        variables = os.environ | {"BUG": ",".join(bugs), "COMMIT": store.name}
        command = [sys.executable, "-m", "fencepost", *arguments, "--json", f"--store={store.name}"]
        output, progress, began_s = store / "output.txt", store / "progress.txt", time.monotonic()
        with output.open("w") as out, progress.open("w") as log:
            # In a session of its own, so that Ctrl-C reaches it once.
            process = subprocess.Popen(
                command, cwd=self.folder, env=variables, stdout=out, stderr=log, start_new_session=True
            )
            try:
                while process.poll() is None:
                    if is_over(time.monotonic() - began_s, progress.read_text(errors="replace")):
                        break
                    time.sleep(POLL_S)
            finally:
                process.send_signal(signal.SIGINT)
                process.wait()
        if process.returncode >= 254:
            sys.exit(f"{store.name} broke down; see {progress}")
        wall_s = time.monotonic() - began_s
        return {**json.loads(output.read_text() or "{}"), "exit": process.returncode, "wall_s": wall_s}

    def night(self, name: str, after: Step | None, *bugs: str, only_replays: bool = False) -> Step:
        seed = random.Random(f"{self.seed}/{name}").randrange(10**6)
        seconds = FIX_NIGHT_S if only_replays else self.seconds
        arguments = "suite", "search.yaml", "--fail-on=new", f"--for={seconds}s", "--jobs=1", f"--seed={seed}"
        step = self.run(name, after, bugs, arguments, lambda _, text: only_replays and "\n1 of 1" in text)
        states = {finding["id"]: finding["state"] for finding in step.result["findings"]}
        print(f"  {name}: exit {step.result['exit']} after {step.result['wall_s']:.0f} s, {states}", flush=True)
        return step

    def first_night(self, bug: str) -> Step:
        return self.night(f"{bug}.1", None, bug)


def pair(project: Project, first: str, second: str, *, fixes: bool) -> str:
    before = project.first_night(first)
    if not (known := before.bugs("new")):
        return "A did not show"
    both = project.night(f"{first}+{second}.2", before, first, second)
    if not (added := both.bugs("new")):
        searches = (run for run in both.result["runs"] if not run.get("variant"))
        has_violation = any(run["status"] == "violation" for run in searches)
        return "GREEN, and the search's violations were filed under A" if has_violation else "B did not show"
    if not fixes:
        return "red"
    # A replay's rate can be measured only while its bug is there, and a short night has no time left for that.
    after = project.night(f"{first}+{second}.3", both, first, second, only_replays=True)
    reproduced: set[str] = set()
    for number in range(4, 4 + FIX_NIGHTS_MAX):
        after = project.night(f"{first}+{second}.{number}", after, second, only_replays=True)
        reproduced |= after.bugs("ongoing")
        if known <= (fixed := after.bugs("resolved")):
            break
    return (
        f"red; after A's fix, {len(known & fixed)} of {len(known)} known bugs are fixed; of {len(added)} added,"
        f" {len(added & fixed)} are fixed and {len(added & reproduced)} were reproduced"
    )


def nights(project: Project, bug: str) -> str:
    steps = [project.first_night(bug)]
    for number in range(2, NIGHTS + 1):
        steps.append(project.night(f"{bug}.{number}", steps[-1], bug))
    return f"new in {sum(bool(step.bugs('new')) for step in steps)} of {NIGHTS} nights"


def replays(project: Project, bug: str) -> str:
    night = project.first_night(bug)
    lines = []
    for name in sorted(night.bugs("new")):
        step = project.run(f"{bug}.{name}", night, [bug], ["repro", name], lambda seconds, _: seconds > REPLAY_S)
        result = step.result
        verdict = "in time" if result.get("reproduced") and result["wall_s"] <= REPLAY_S else "MISSED"
        lines.append(f"{verdict}: {name} {result.get('result', 'interrupted')} after {result['wall_s']:.0f} s")
    return "; ".join(lines) or "not reported"


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.raft_service.identity", description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("measurement", choices=("pairs", "fixes", "nights", "replays"))
    parser.add_argument("directory", type=Path)
    parser.add_argument("--bugs", nargs="+", choices=image.BUGS, metavar="BUG", help="instead of drawn ones")
    parser.add_argument("--seconds", type=int, default=200, help="of each night that has yet to run (default: 200)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--commands", type=int, default=sys.maxsize, help="stop after so many further commands")
    parser.add_argument("--no-build", action="store_true", help="use the image that Docker has")
    options = parser.parse_args()
    if options.measurement in ("pairs", "fixes") and len(options.bugs or ()) % 2:
        parser.error("pairs need an even number of --bugs")
    return options


def main() -> None:
    options = _options()
    drawn = [bug for bug in image.BUGS if bug not in RARE]
    random.Random(options.seed).shuffle(drawn)
    if not options.no_build:
        image.build()
    project = Project(options.directory / f"seed-{options.seed}", options.seed, options.seconds, options.commands)
    if not project.folder.exists():
        shutil.copytree(image.HERE / "project", project.folder)
    if options.measurement == "nights":
        for bug in options.bugs or drawn[:1]:
            print(f"{bug}: {nights(project, bug)}", flush=True)
    elif options.measurement == "replays":
        for bug in options.bugs or drawn:
            print(f"{bug}: {replays(project, bug)}", flush=True)
    else:
        known = options.bugs[::2] if options.bugs else itertools.cycle(drawn[:KNOWN])
        added = options.bugs[1::2] if options.bugs else drawn[KNOWN : KNOWN + PAIRS]
        for first, second in zip(known, added, strict=False):
            print(f"{first}+{second}: {pair(project, first, second, fixes=options.measurement == 'fixes')}", flush=True)


if __name__ == "__main__":
    main()
