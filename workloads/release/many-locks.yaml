# More than a thousand locks are held when all nodes are stopped cleanly. Each must come back from the snapshot.
name: many-locks
nodes: 3
snapshot_every: 200
seed: 10
time_limit: 14s
workload: {kind: mutex, clients: 12, keys: 2, rate: 300/s, lease: 1s, hold: 5ms..20ms, timeout: 1s, left: 4000}
nemesis:
  - {fault: stop, target: all, at: 8s, for: 1s}
checks: [linearizable, mutual-exclusion, fencing, recovery]
coverage: {operations: 200, stops: 1}
expect: valid
