# The leader and whole minorities are killed with SIGKILL, and restart with their data.
name: mutex-kills
nodes: 3
seed: 1
time_limit: 18s
workload: {kind: mutex, clients: 6, keys: 3, rate: 150/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, overrun: 2%, timeout: 1s}
nemesis:
  - {fault: kill, target: leader, at: 2s, every: 6s, for: 1500ms}
  - {fault: kill, target: one, at: 5s, every: 6s, for: 1s}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 500, leader_changes: 2, kills: 4}
expect: valid
