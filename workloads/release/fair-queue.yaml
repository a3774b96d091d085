# One lock that always has waiters, who wait for longer than their lease. They must be served in order of arrival, and
# each lease begins at its grant.
name: fair-queue
nodes: 3
seed: 5
time_limit: 10s
workload: {kind: mutex, clients: 8, keys: 1, rate: 40/s, lease: 1s, hold: 300ms..500ms, wait: 8s, reads: 0, timeout: 1s}
checks: [linearizable, mutual-exclusion, fencing, leases, order, progress]
coverage: {operations: 30}
expect: valid
