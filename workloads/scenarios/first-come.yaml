# One lock that always has waiters, who must be served in order of arrival. A last-in, first-out queue passes every
# other claim while it starves some clients.
name: first-come
nodes: 3
seed: 3
time_limit: 20s
workload: {kind: mutex, clients: 8, keys: 1, rate: 40/s, lease: 2s, hold: 200ms..500ms, wait: 8s, reads: 0, timeout: 1s}
checks: [linearizable, mutual-exclusion, fencing, leases, order, progress]
coverage: {operations: 60}
expect: valid
