"""What goes wrong with servers, in runs with client libraries: faults take effect, and clients are served again."""

import json

import pytest

from tests.fencepost.typed_apart import fencepost

SCENARIO = """
library: {}
time_limit: 15s
workload: {{kind: worker, clients: 4, keys: 4, rate: 40/s, lease: 2s, hold: 10ms..50ms, wait: 500ms}}
nemesis:
"""

#: The server does what clients never hear of, stands still, and restarts with its data, and without.
TROUBLE = """
  - {fault: lose-reply, target: all, at: 1s, for: 4s}
  - {fault: pause, target: one, at: 6s, for: 1s}
  - {fault: kill, target: one, at: 8s, for: 1s}
  - {fault: disk-wipe, target: one, at: 11s, for: 1s}
"""
ROLES = """
  - {fault: pause, target: sentinel, at: 1s, for: 2s}
  - {fault: kill, target: sentinel, at: 4s, for: 1s}
  - {fault: kill, target: replica, at: 6s, for: 1s}
  - {fault: partition, shape: one, target: primary, at: 8s, for: 4s}
"""


@pytest.mark.live
@pytest.mark.parametrize(
    ("library", "nemesis"),
    [
        pytest.param("redis-py", TROUBLE, marks=pytest.mark.slow),
        pytest.param("etcd-lock\nnodes: 1", TROUBLE, marks=pytest.mark.slow),
        pytest.param("redis-sentinel", ROLES, marks=pytest.mark.slow),
    ],
)
def test_each_fault_takes_effect_and_clients_are_served_again(library, nemesis, tmp_path):
    (tmp_path / "trouble.yaml").write_text(SCENARIO.format(library) + nemesis)
    ran = fencepost("run", "trouble.yaml", "--json", cwd=tmp_path)
    results = json.loads(ran.stdout)
    assert results["run"]["failure"] is None, ran.stderr
    assert results["coverage"]["faults"] == 4, results["warnings"]
    history = (tmp_path / results["run"]["folder"] / "history.jsonl").read_text().splitlines()
    events = [json.loads(line) for line in history]
    healed = max(event["index"] for event in events if (event.get("value") or {}).get("action") == "healed")
    assert any(event["type"] == "ok" and event["f"] == "acquire" for event in events[healed:])
