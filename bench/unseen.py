"""`fencepost test` on locks that were written without sight of its cases: bugs found, and false alarms.

python -m bench.unseen DIR [LOCK...] [--store DIR]

DIR has adapters and a `truth.yaml`, which gives each one's `bug`, or null. `bench/unseen_locks` has two such sets. Only
the first run on a set is a detection rate; once its misses are fixed, the set is a regression test. A set takes a
quarter of an hour, so this has no `main` and is not part of `make bench`.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

import yaml

FOUND, MISSED, PASSED, FALSE_ALARM, NO_VERDICT = "found", "missed", "passed", "false alarm", "no verdict"


def outcome(broken: bool, exit_code: int) -> str:
    if broken:
        return FOUND if exit_code == 1 else MISSED
    return {0: PASSED, 1: FALSE_ALARM}.get(exit_code, NO_VERDICT)


def compare() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.unseen", description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("locks", nargs="*")
    parser.add_argument("--store", type=Path, help="keep the runs here")
    options = parser.parse_args()
    truth = yaml.safe_load((options.folder / "truth.yaml").read_text())
    # The failures are listed so that a reader can tell whether a lock failed for its bug, or for another reason.
    head = ["lock", "server", "outcome", "bug", "failures"]
    print(f"| {' | '.join(head)} |\n{'|---' * len(head)}|")
    counts: Counter[str] = Counter()
    for name in options.locks or truth:
        with tempfile.TemporaryDirectory() as scratch:
            store = options.store or scratch
            words = ["test", str(options.folder / f"{name}.py"), "--json", "--quiet", f"--store={store}"]
            run = subprocess.run([sys.executable, "-m", "fencepost", *words], stdout=subprocess.PIPE, check=False)
        server, bug = truth[name]["server"], truth[name]["bug"]
        failures = json.loads(run.stdout or "{}").get("failures", ())
        counts[result := outcome(bug is not None, run.returncode)] += 1
        shown = "; ".join(f"`{one['claim']}`: {one['title']}" for one in failures)
        cells = name, server, result, " ".join((bug or "").split()), shown
        print(f"| {' | '.join(cells)} |", flush=True)
    print(f"\n{', '.join(f'{count} {result}' for result, count in counts.items())}")


if __name__ == "__main__":
    compare()
