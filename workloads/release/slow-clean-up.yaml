# One follower's links are so slow that its clients' grants expire before the leader hears that they gave up. Another
# client holds the lock by then, and the clean-up must not release it.
name: slow-clean-up
nodes: 3
seed: 4
time_limit: 12s
workload: {kind: mixed-leases, clients: 9, keys: 2, rate: 60/s, lease: 100ms, hold: 50ms..90ms, wait: 200ms, overrun: 10%, timeout: 300ms}
nemesis:
  - {fault: delay, target: follower, delay: 200ms..300ms, at: 1s, for: 9s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 100, links: 1}
expect: valid
