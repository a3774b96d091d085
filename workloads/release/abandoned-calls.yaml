# Links are so slow that acquires time out at every stage, on connections that stay open. Leases last an hour, so a
# grant blocks its key at the end if it was neither cleaned up nor reported to its client.
name: abandoned-calls
nodes: 3
seed: 11
time_limit: 8s
workload: {kind: mutex, clients: 24, keys: 24, rate: 40/s, lease: 1h, hold: 1ms..10ms, timeout: 400ms, shared: 8}
nemesis:
  - {fault: delay, target: all, delay: 50ms..150ms, at: 2s, for: 4s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 50, links: 1}
expect: valid
