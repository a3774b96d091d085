# The scenario of `make demo`: five nodes, ten clients, each rule of a lock, and every kind of fault that works without
# root.
name: demo
system: lockd
place: local
nodes: 5
seed: 42
time_limit: 45s
assumptions: {clock_error: 1%}
workload:
  kind: guarded-resource
  clients: 10
  keys: 4
  rate: 200/s
  lease: 1500ms
  hold: 5ms..50ms
  wait: 300ms
  overrun: 2%
  timeout: 1s
  write_delay: 0ms..20ms
  rules: true
nemesis:
  - {fault: partition, shape: majority-minority, at: 3s, for: 4s}
  - {fault: kill, target: leader, at: 9s, for: 2s}
  - {fault: pause, target: leader, at: 14s, for: 3s}
  - {fault: partition, shape: majorities-ring, at: 19s, for: 4s}
  - {fault: kill, target: minority, at: 25s, for: 2s}
  - {fault: partition, shape: isolated-leader, at: 30s, for: 4s}
  - {fault: pause, target: one, at: 36s, for: 3s}
  - {fault: partition, shape: bridge, at: 40s, for: 3s}
  - {fault: clock, target: follower, jump: +30s, at: 500ms, for: 1500ms}
checks: [linearizable, mutual-exclusion, fencing, resource, leases, ghosts, recovery, beliefs]
coverage:
  operations: 2000
  leader_changes: 2
  expiries: 5
  partitions: 1
  kills: 1
  pauses: 1
  clocks: 1
  nodes_with_clients: 5
# If the follower is elected while its clock is ahead, it ends leases early.
expect: {excused: [mutual-exclusion, leases]}
