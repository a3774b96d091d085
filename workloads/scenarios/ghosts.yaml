# No faults, but clients disconnect right after sending an acquire. Leases are long, so a grant that is not cleaned up
# at once still blocks its key at the end.
name: ghosts
nodes: 3
seed: 13
time_limit: 15s
workload: {kind: ghost, clients: 8, keys: 6, rate: 100/s, lease: 10s, hold: 1ms..10ms, wait: 100ms, timeout: 1s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 300, ghosts: 5}
expect: valid
