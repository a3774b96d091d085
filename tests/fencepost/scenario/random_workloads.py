"""Loads scenarios with a random workload."""

import json

from fencepost.scenario import load

WORKLOAD = {"kind": "mutex", "clients": 3, "keys": 1, "rate": "9/s", "lease": "1s", "hold": "10ms"}
KILL = {"fault": "kill", "target": "leader", "at": "1s", "for": "2s"}


def loaded(path, workload=(), **fields):
    plain = {"nodes": 3, "time_limit": "3s", "workload": WORKLOAD | dict(workload), "nemesis": [KILL], **fields}
    path.write_text(json.dumps(plain))
    return load(path)
