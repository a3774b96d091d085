# Nodes and holders are paused, and resume with stale beliefs. The guarded resource must reject stale tokens.
name: guarded-resource-pauses
nodes: 3
seed: 3
time_limit: 18s
workload:
  kind: guarded-resource
  clients: 6
  keys: 2
  rate: 150/s
  lease: 800ms
  hold: 5ms..40ms
  wait: 200ms
  overrun: 5%
  timeout: 1s
  write_delay: 0ms..50ms
nemesis:
  - {fault: pause, target: leader, at: 2s, every: 6s, for: 2s}
  - {fault: pause, target: one, at: 5s, every: 6s, for: 1s}
checks: [linearizable, mutual-exclusion, fencing, resource, recovery, beliefs]
coverage: {operations: 500, leader_changes: 1, pauses: 3, expiries: 3}
expect: valid
