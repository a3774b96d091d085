# Four nodes are split into two halves without a majority, while messages are sometimes duplicated. A duplicated vote
# counts once, so neither half may elect a leader.
name: two-halves
nodes: 4
seed: 48
time_limit: 15s
workload: {kind: mutex, clients: 4, keys: 2, rate: 10/s, lease: 1s, hold: 5ms..50ms, wait: 200ms, timeout: 1s}
nemesis:
  - {fault: duplicate, target: all, share: 50%, at: 1s, for: 13s}
  - {fault: partition, cuts: [[n1, n3], [n1, n4], [n2, n3], [n2, n4], [n3, n1], [n3, n2], [n4, n1], [n4, n2]], at: 2s, every: 6s, for: 4s}
checks: [linearizable, mutual-exclusion, fencing, recovery]
# The subject is the replicated log, which `agreement` judges, so the few requests need not compete.
coverage: {contended: 0, operations: 30, partitions: 1}
expect: valid
