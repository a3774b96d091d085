# The demo's faults, repeated for ten minutes, to find memory and disk leaks and bugs that need time.
name: soak
system: lockd
place: local
nodes: 5
snapshot_every: 1000  # every few seconds
seed: 7
time_limit: 10m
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
nemesis:
  - {fault: partition, shape: majority-minority, at: 3s, every: 41s, for: 5s}
  - {fault: partition, shape: isolated-leader, at: 23s, every: 43s, for: 4s}
  - {fault: partition, shape: majorities-ring, at: 34s, every: 61s, for: 5s}
  - {fault: kill, target: leader, at: 10s, every: 31s, for: 2s}
  - {fault: kill, target: minority, at: 27s, every: 59s, for: 3s}
  - {fault: pause, target: leader, at: 17s, every: 47s, for: 3s}
  - {fault: pause, target: one, at: 38s, every: 29s, for: 2s}
checks: [linearizable, mutual-exclusion, fencing, resource, recovery, beliefs]
coverage: {operations: 50000, leader_changes: 10, expiries: 50, partitions: 10, kills: 10, pauses: 10}
