# Nodes, including the leader, are removed and added under load, and some return with an empty disk. The network is
# partitioned while a change is in progress (the flaw in single-server changes found in 2015; hashicorp/raft issue 79).
# No grant may be lost and no token granted twice.
name: rolling-membership
nodes: 5
seed: 31
time_limit: 24s
workload: {kind: mutex, clients: 5, keys: 3, rate: 40/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, overrun: 3%, timeout: 1s}
nemesis:
  - {fault: membership, target: leader, at: 1s, every: 11s, for: 1500ms}
  - {fault: partition, shape: majority-minority, target: leader, at: 4s, every: 11s, for: 2500ms}
  - {fault: membership, target: minority, at: 4050ms, every: 11s, for: 3s}
  - {fault: membership, change: replace, target: one, at: 8500ms, every: 11s, for: 1500ms}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 100, members: 3, leader_changes: 2, partitions: 1}
expect: valid
