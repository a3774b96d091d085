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
    """The demo, with all its faults, in less time. A busy machine may elect no leader between two of them, and may not
    get to the last. So one of each kind that needs no leader comes first, and coverage asks for no more than these."""
    scenario: dict[str, Any] = yaml.safe_load(demo.read_text())

    def scaled(duration: str) -> str:
        return format_duration(round(parse_duration_ns(duration) * DEMO_SCALE / MS) * MS)

    scenario["time_limit"] = scaled(scenario["time_limit"])
    faults = scenario["nemesis"]
    times = [{field: scaled(fault[field]) for field in ("at", "for")} for fault in faults]
    first = list(
        {
            fault["fault"]: fault for fault in faults if "leader" not in str(fault) and "follower" not in str(fault)
        }.values()
    )
    ordered = first + [fault for fault in faults if fault not in first]
    scenario["nemesis"] = [fault | time for fault, time in zip(ordered, times, strict=True)]
    scenario["coverage"] = {"operations": 10, "partitions": 1, "kills": 1, "pauses": 1}
    return scenario


def faults_shown(folder: Path) -> int:
    """How many faults a run has begun; each has to have evidence of its effect and of its end."""
    done = actions(folder)
    begun = sorted(value["fault"] for value in done if value["action"] == "inject")
    for action in ("injected", "healed"):
        told = {value["fault"]: value["evidence"] for value in done if value["action"] == action}
        assert sorted(told) == begun, done
        assert not [
            evidence for evidence in told.values() if "check failed" in evidence or "no probe passed" in evidence
        ]
    return len(begun)


def actions(folder: Path) -> list[dict[str, Any]]:
    """What the nemesis did in a run, in order."""
    events = [json.loads(line) for line in (folder / "history.jsonl").read_text().splitlines()]
    return [event["value"] for event in events if event["process"] == "nemesis" and "action" in event["value"]]
