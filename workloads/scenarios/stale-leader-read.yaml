# Clients keep inspecting the lock on every node while leaders are cut off, paused and replaced (etcd issues 20418 and
# 7331, sofa-jraft issue 25). A leader with a slow clock takes longest to notice that it was deposed.
name: stale-leader-read
nodes: 5
seed: 15
time_limit: 25s
workload: {kind: holder-queries, clients: 12, keys: 2, rate: 200/s, lease: 1500ms, hold: 5ms..60ms, overrun: 5%, timeout: 1s}
nemesis:
  - {fault: clock, target: leader, rate: 0.1, at: 1s, every: 6s, for: 4s}
  - {fault: partition, shape: isolated-leader, at: 2s, every: 6s, for: 2500ms}
  - {fault: pause, target: leader, at: 5s, every: 6s, for: 900ms}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 500, leader_changes: 2, partitions: 1}
# When the slow clock is put right, it jumps ahead and ends leases early.
expect: {excused: [mutual-exclusion]}
