"""Whether findings tell the planted Redis locks apart, and stay the same from run to run.

python -m bench.finding_pairs DIR [ADAPTER...] [--nights 1] [-k CASES]...

Each lock runs as a suite with `--fail-on new`, under one adapter name, so that only the bug differs. Results that DIR
already has are reused. Each lock's runs are then filed among each other lock's findings, as if they were the next
night's. It takes a quarter of an hour, so it has no `main` and is not part of `make bench`.
"""

from __future__ import annotations

import argparse
import itertools
import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from bench.request_faults import BROKEN
from fencepost.basics.exits import Exit
from fencepost.gates.suites.findings_update import conclude
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.scenario.adapters import SHIPPED


def night(folder: Path, name: str, number: int, only: list[str]) -> dict[str, Any]:
    """Run the lock's suite unless that night's summary exists. Return its summary."""
    summary = folder / name / f"night-{number}.json"
    if not summary.exists():
        summary.parent.mkdir(parents=True, exist_ok=True)
        source = (SHIPPED / "planted.py").read_text()
        (summary.parent / "mine.py").write_text(f"{source}\n\nclass Mine({name}):\n    pass\n")
        (summary.parent / "mine.yaml").write_text(json.dumps({"library": "mine:Mine", "test": {"only": only}}))
        command = ["suite", "mine.yaml", "--quiet", "--fail-on=new", f"--seed={number}", f"--summary={summary.name}"]
        subprocess.run([sys.executable, "-m", "fencepost", *command], cwd=summary.parent, check=False)
    result: dict[str, Any] = json.loads(summary.read_text())
    if not result["complete"]:
        print(f"{name}, night {number}: {'; '.join(result['gaps'])}")
    return result


def entries_of(summary: dict[str, Any], project: Path) -> list[Entry]:
    """Return the runs of a suite that was started in the directory `project`."""
    entries = []
    for run in summary["runs"]:
        if results := run["results"]:
            results["run"]["folder"] = str(project / results["run"]["folder"])
        entries.append(Entry(Path(run["file"]), run["scenario"], Status(run["status"]), results=results))
    return entries


def is_new(entries: list[Entry], findings: Path) -> bool:
    """Return whether these runs fail `--fail-on new` among the stored `findings`, which stay as they are."""
    with tempfile.TemporaryDirectory() as copy:
        if findings.is_dir():
            shutil.copytree(findings, copy, dirs_exist_ok=True)
        summary, _ = conclude("mine", entries, Path(copy), {}, "", only_new=True, announce=False)
    return summary.exit is Exit.VIOLATED


def compare(folder: Path, names: list[str], nights: int, only: list[str]) -> None:
    ids = {}
    entries = {}
    for name in names:
        summaries = [night(folder, name, number, only) for number in range(1, nights + 1)]
        ids[name] = {bug_id for finding in summaries[0]["findings"] for bug_id in finding["ids"]}
        entries[name] = entries_of(summaries[0], folder / name)
        new = [sum(finding["state"] == "new" for finding in summary["findings"]) for summary in summaries]
        print(f"{name}: {' '.join(sorted(ids[name])) or 'no bug ID'}; new findings per night: {new}")
    pairs = [*itertools.permutations(names, 2)]
    hidden = {
        "--accepted": [(known, other) for known, other in pairs if ids[other] <= ids[known]],
        "--fail-on new": [
            (known, other) for known, other in pairs if not is_new(entries[other], folder / known / "store/findings")
        ],
    }
    for option, missed in hidden.items():
        print(f"{option}: {len(pairs) - len(missed)} of {len(pairs)} ordered pairs are told apart")
        for known, other in missed:
            print(f"  {known} hides {other}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("folder", type=Path)
    parser.add_argument("adapters", nargs="*", default=[*BROKEN])
    parser.add_argument("--nights", type=int, default=1)
    parser.add_argument("-k", dest="only", action="append", default=[])
    arguments = parser.parse_args()
    compare(arguments.folder.resolve(), arguments.adapters, arguments.nights, arguments.only)
