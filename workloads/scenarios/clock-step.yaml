# Lease clocks jump by an hour, stop or run twice as fast: on the leader, on a follower that leads later, and on a
# random node (etcd issues 12291 and 13019). Leases then end early, which breaks the assumption behind mutual exclusion
# and is reported as such. Tokens, the order of grants and the guarded resource must still hold, and the cluster must
# serve again after a stopped clock.
name: clock-step
nodes: 3
seed: 5
time_limit: 20s
workload:
  kind: guarded-resource
  clients: 6
  keys: 3
  rate: 120/s
  lease: 1s
  hold: 5ms..40ms
  wait: 200ms
  overrun: 5%
  timeout: 1s
  write_delay: 0ms..20ms
nemesis:
  - {fault: clock, target: leader, jump: +1h, at: 2s, for: 1500ms}
  - {fault: clock, target: follower, jump: +1h, at: 6s, for: 4s}
  - {fault: kill, target: leader, at: 7s, for: 1500ms}
  - {fault: clock, target: leader, jump: -1h, at: 12s, for: 2s}
  - {fault: clock, target: one, rate: 2, at: 16s, for: 3s}
checks: [linearizable, mutual-exclusion, fencing, resource, recovery, beliefs]
coverage: {operations: 400, clocks: 3, kills: 1, leader_changes: 1}
expect: {excused: [mutual-exclusion]}
