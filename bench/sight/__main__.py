"""Plants second holders after failovers of real ZooKeeper and etcd, and counts those that the checker reports.

python -m bench.sight [SERVER...] [--seconds 120] [--seed 1] [--control]

The leader is killed, paused and cut off in turn. With --control nothing is planted, and faults outlast sessions.
"""

from __future__ import annotations

import argparse
import itertools
import os
import random
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import yaml

import checker
from checker.check import exemptions_of
from checker.claims import mutual_exclusion
from checker.explain.finding_messages import FindingBuilder
from checker.timeline import Timeline
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.results.stored_run import StoredRun

ADAPTERS = {"zookeeper": "planted:OnZooKeeper", "etcd": "planted:OnEtcd"}
#: The shortest and longest fault, beside sessions of 10 s, and the time between two.
FAULT_S, CONTROL_FAULT_S, REST_S = (4, 8), (14, 22), 7


def scenario(server: str, seconds: int, seed: int, *, control: bool) -> dict[str, Any]:
    draws = random.Random(seed)
    kinds = itertools.cycle([{"fault": "kill"}, {"fault": "pause"}, {"fault": "partition", "shape": "one"}])
    faults = []
    at_s = 4
    while at_s + (for_s := draws.randint(*(CONTROL_FAULT_S if control else FAULT_S))) < seconds:
        faults.append({**next(kinds), "target": "leader", "at": f"{at_s}s", "for": f"{for_s}s"})
        at_s += for_s + REST_S
    return {
        "library": ADAPTERS[server],
        "nodes": 3,
        "seed": seed,
        "time_limit": f"{seconds}s",
        "workload": {
            "kind": "steady",
            "clients": 9,
            "keys": 1,
            "lease": "10s",
            "rate": "30/s",
            "hold": "30s",
            "timeout": "30s",
        },
        "nemesis": faults,
        "checks": [mutual_exclusion.CLAIM],
    }


def verdicts(history: checker.History, timeline: Timeline, options: checker.Options) -> dict[str, str]:
    """Return "invalid", "unknown" or "exempt" for each key that had two holders."""
    exemptions = exemptions_of(history.operations, timeline, options)
    decide = partial(mutual_exclusion.check, history, FindingBuilder(timeline, sys.maxsize), timeline, ordered=False)
    overlapping = {str(finding.key): "exempt" for finding in decide(exemptions.strict).findings}
    return overlapping | {str(finding.key): str(finding.verdict) for finding in exemptions.judge(decide).findings}


def rows(server: str, folder: Path) -> list[str]:
    run = StoredRun(RunFolder((folder / "store" / "latest").resolve()))
    history = checker.read(run.folder.history)
    timeline, options = Timeline.of(history.events), run.planned_rules.options
    found = verdicts(history, timeline, options)
    unwitnessed = verdicts(history, replace(timeline, witnessed=(), connections=None), options)
    kinds = {key: kind for file in (folder / "bugs").iterdir() for kind, _, key in [file.name.partition(".")]}
    lines = []
    for kind in ("alive", "deleted", None):
        keys = [key for key in found if kinds.get(key) == kind]
        counts = Counter(found[key] for key in keys)
        before = sum(unwitnessed[key] == "invalid" for key in keys)
        cells = server, kind or "nothing", len(keys), counts["invalid"], counts["unknown"], counts["exempt"], before
        lines.append(f"| {' | '.join(map(str, cells))} |")
    return lines


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.sight", description=__doc__.partition("\n")[0])
    parser.add_argument("servers", nargs="*", metavar="SERVER", help=f"default: {', '.join(ADAPTERS)}")
    parser.add_argument("--seconds", type=int, default=120, help="of each run (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=1, help="default: %(default)s")
    parser.add_argument("--control", action="store_true", help="plant nothing, and let sessions really end")
    parser.add_argument("--store", type=Path, default=Path("build/sight"), help="default: %(default)s")
    options = parser.parse_args()
    if unknown := set(options.servers) - ADAPTERS.keys():
        parser.error(f"no adapter for {', '.join(sorted(unknown))}; choose from {', '.join(ADAPTERS)}")
    options.store.mkdir(parents=True, exist_ok=True)
    print("| server | planted | overlaps | reported | unknown | exempt | reported without the witness |")
    print("|---" * 7 + "|")
    for server in options.servers or ADAPTERS:
        folder = Path(tempfile.mkdtemp(prefix=f"{server}-{options.seed}-", dir=options.store)).resolve()
        (folder / "bugs").mkdir()
        shutil.copy(Path(__file__).with_name("planted.py"), folder)
        described = scenario(server, options.seconds, options.seed, control=options.control)
        (folder / "sight.yaml").write_text(yaml.safe_dump(described))
        environment = os.environ | {"PLANTED": "" if options.control else str(folder / "bugs")}
        command = [sys.executable, "-m", "fencepost", "run", "sight.yaml", "--store=store"]
        with (folder / "output.txt").open("w") as output:
            done = subprocess.run(command, cwd=folder, env=environment, stdout=output, stderr=output, check=False)
        if done.returncode not in (0, 1, 2):
            sys.exit(f"the run ended with exit code {done.returncode}; see {output.name}")
        print(*rows(server, folder), sep="\n", flush=True)


if __name__ == "__main__":
    main()
