"""What a run has told of its faults, and what it has left behind."""

from __future__ import annotations

import json
import os
import subprocess
from pathlib import Path
from typing import Any

from cluster.places import leftovers
from tests.fencepost.started import nodes_of


def told(folder: Path) -> list[dict[str, Any]]:
    """What the nemesis did, in order; of a run that goes on, up to the last whole line."""
    text = (folder / "history.jsonl").read_text() if (folder / "history.jsonl").exists() else ""
    events = [json.loads(line) for line in text[: text.rfind("\n") + 1].splitlines()]
    return [event["value"] for event in events if event["process"] == "nemesis" and "action" in event["value"]]


def left(folder: Path) -> list[str]:
    """What there is outside of a run's folder that names it: processes, containers, networks, mounts, rules, groups."""
    found, without_docker = leftovers.find()
    assert without_docker is None or not os.environ.get("CI")
    things = [leftover.what for leftover in found if leftover.folder == folder]
    things += [f"process {process.pid}" for process in nodes_of(folder)]
    things += [line for line in Path("/proc/self/mountinfo").read_text().splitlines() if str(folder) in line]
    things += [str(path) for path in Path("/sys/fs/cgroup").glob("**/*fencepost*") if folder.name in path.name]
    for command in (["nft", "list", "ruleset"], ["iptables-save"], ["ip", "link"], ["ip", "netns"]):
        try:
            output = subprocess.run(command, capture_output=True, text=True, check=False).stdout
        except FileNotFoundError:
            continue
        # Docker's own rules and bridges have numbers for names; rules of ours say so.
        things += [line for line in output.splitlines() if "fencepost" in line.lower()]
    return things
