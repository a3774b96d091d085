# One node is repeatedly cut off for a long time, and rejoins (etcd issue 9241). It must not depose a leader that the
# others can still reach, so the only leader changes allowed are the few that a busy machine causes.
name: rejoin-without-prevote
nodes: 5
seed: 35
time_limit: 18s
assumptions: {leader_changes: 3}
workload: {kind: mutex, clients: 5, keys: 3, rate: 40/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, overrun: 3%, timeout: 1s}
nemesis:
  - {fault: partition, shape: one, target: follower, at: 1s, every: 2600ms, for: 2s}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 100, partitions: 5}
expect: valid
