# A follower catches up from a snapshot, then the leader is killed, and then all nodes restart from their snapshots.
# Locks, their lease timers and the token counter must come back as they were.
name: snapshot-restarts
nodes: 3
snapshot_every: 5
seed: 2
time_limit: 24s
workload: {kind: mutex, clients: 6, keys: 6, rate: 40/s, lease: 2s, hold: 5ms..100ms, wait: 200ms, overrun: 10%, timeout: 1s}
nemesis:
  - {fault: partition, shape: one, target: follower, at: 1s, for: 2500ms}
  - {fault: kill, target: leader, at: 5s, for: 1500ms}
  - {fault: kill, target: all, at: 11s, every: 7s, for: 1s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 100, kills: 3, partitions: 1, leader_changes: 1}
expect: valid
