"""A short scenario that passes."""

from __future__ import annotations

CALM = """
place: sim
nodes: 3
time_limit: 2s
workload: {kind: mutex, clients: 4, keys: 2, rate: 50/s, lease: 1s, hold: 5ms..100ms}
checks: [mutual-exclusion]
"""
