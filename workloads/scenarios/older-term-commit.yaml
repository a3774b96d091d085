# Leaders change before their entries are fully replicated (Raft's figure 8; PySyncObj issue 169), under slow and
# flapping links and crash loops. An acknowledged entry must never be overwritten.
name: older-term-commit
nodes: 5
seed: 19
time_limit: 25s
workload: {kind: mutex, clients: 8, keys: 2, rate: 100/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, overrun: 5%, timeout: 1s}
nemesis:
  - {fault: flapping, target: all, down: 200ms..1200ms, up: 100ms..700ms, at: 1s, every: 8s, for: 7s}
  - {fault: delay, delay: 20ms..250ms, target: all, at: 3s, every: 8s, for: 5s}
  - {fault: crash-loop, target: minority, down: 50ms..400ms, up: 300ms..900ms, at: 2s, every: 8s, for: 5s}
  - {fault: kill, target: leader, at: 5s, every: 4s, for: 700ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, beliefs]
coverage: {operations: 50, leader_changes: 2, links: 1}
expect: valid
