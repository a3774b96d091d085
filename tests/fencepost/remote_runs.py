"""What whole runs in Docker and on hosts have in common."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import yaml

from cluster.quantities import format_duration, parse_duration_ns

#: The demo's 45 seconds become 18.
DEMO_SCALE = 0.4
MS = 1_000_000
#: Three faults that last as long as the run, and would go on for minutes.
LASTING = """
name: lasting
place: docker
nodes: 3
seed: 7
time_limit: 300s
workload: {kind: mutex, clients: 3, keys: 2, rate: 50/s, lease: 500ms, hold: 5ms..20ms, timeout: 500ms}
nemesis:
  - {fault: partition, cuts: [[n1, n2], [n2, n1]], at: 0s, for: 290s}
  - {fault: pause, target: [n1], at: 1s, for: 290s}
  - {fault: kill, target: [n3], at: 1500ms, for: 290s}
"""


def shortened(demo: Path) -> dict[str, Any]:
    """The demo, with all its faults, in less time."""
    scenario: dict[str, Any] = yaml.safe_load(demo.read_text())

    def scaled(duration: str) -> str:
        return format_duration(round(parse_duration_ns(duration) * DEMO_SCALE / MS) * MS)

    scenario["time_limit"] = scaled(scenario["time_limit"])
    for fault in scenario["nemesis"]:
        fault.update({field: scaled(fault[field]) for field in ("at", "every", "for") if field in fault})
    scenario["coverage"]["operations"] = int(scenario["coverage"]["operations"] * DEMO_SCALE / 2)
    return scenario


def actions(folder: Path) -> list[dict[str, Any]]:
    """What the nemesis did in a run, in order."""
    events = [json.loads(line) for line in (folder / "history.jsonl").read_text().splitlines()]
    return [event["value"] for event in events if event["process"] == "nemesis" and "action" in event["value"]]
