# Nodes are cut off while grants to their clients are in flight on slow links. A client must not be told of a grant that
# the leader has revoked.
name: grants-in-flight
nodes: 5
seed: 23
time_limit: 25s
workload: {kind: mutex, clients: 10, keys: 2, rate: 150/s, lease: 8s, hold: 100ms..2s, wait: 4s, timeout: 8s}
nemesis:
  - {fault: delay, delay: 50ms..200ms, target: all, at: 1s, every: 5s, for: 4s}
  - {fault: partition, shape: one, target: follower, at: 2s, every: 5s, for: 3s}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, beliefs]
coverage: {operations: 50, partitions: 2}
expect: valid
