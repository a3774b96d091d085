"""What Docker engines of other kinds are tried with."""

from __future__ import annotations

#: Other engines than the usual one run this, and what more they can: it ends with its list of faults.
SCENARIO = """
name: another-engine
place: docker
nodes: 3
seed: 7
time_limit: 12s
workload: {kind: mutex, clients: 3, keys: 2, rate: 50/s, lease: 500ms, hold: 5ms..20ms, timeout: 500ms}
nemesis:
  - {fault: partition, shape: one, at: 1s, for: 1s}
  - {fault: kill, target: one, at: 3s, for: 1s}
"""
