"""A disk has one fault at a time, and a fault that did nothing must not count as injected."""

import checker
from checker.timeline import Timeline
from tests.fencepost import typed

SCENARIO = """
place: sim
nodes: 3
time_limit: 5s
workload: {kind: mutex, clients: 3, keys: 2, rate: 20/s, lease: 2s, hold: 10ms}
nemesis:
  - {fault: disk-slow, target: [n1], at: 1s, for: 3s}
  - {fault: disk-stall, target: [n1], at: 2s, for: 1s}
"""


def test_a_second_fault_of_a_disk_is_skipped(tmp_path):
    (tmp_path / "disks.yaml").write_text(SCENARIO)
    typed.fencepost("run", tmp_path / "disks.yaml", "--store", tmp_path / "store")
    faults = Timeline.of(checker.read(tmp_path / "store/latest/history.jsonl").events).logged
    assert [fault.kind for fault in faults if fault.skipped] == ["disk-stall"]
