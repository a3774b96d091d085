# A's release commits but its reply is late; B acquires the lock; A retries its release (etcd issue 22082, ShedLock
# issue 74). The retry names a stale token, and must not release B's lock.
name: release-retry-steals
nodes: 3
seed: 11
time_limit: 20s
workload: {kind: retries, clients: 6, keys: 1, rate: 120/s, lease: 3s, hold: 1ms..10ms, wait: 1s, timeout: 90ms}
nemesis:
  - {fault: delay, delay: 20ms..70ms, target: all, at: 1s, every: 3s, for: 2s}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, beliefs]
coverage: {operations: 100, links: 3}
expect: valid
