# A leader with a slow clock is cut off, so it takes long to notice that it was deposed. It must not answer from memory,
# and must drop its uncommitted entries afterwards. That clock breaks the assumption of leases, so they are not checked.
name: stale-answers
nodes: 3
seed: 8
time_limit: 14s
workload: {kind: mutex, clients: 12, keys: 3, rate: 100/s, lease: 1s, hold: 50ms..200ms, reads: 30%, timeout: 500ms}
nemesis:
  - {fault: clock, target: leader, rate: 0.1, at: 1s, every: 6s, for: 4500ms}
  - {fault: partition, shape: isolated-leader, at: 2s, every: 6s, for: 3s}
checks: [linearizable, fencing, recovery]
coverage: {operations: 100, leader_changes: 1, partitions: 1}
expect: valid
