# All clients compete for one key without waiting, and links to the quorum are slow, so many acquires arrive while a
# grant is being committed.
name: contended-key
nodes: 3
seed: 22
time_limit: 15s
workload: {kind: mutex, clients: 12, keys: 1, rate: 400/s, lease: 1s, hold: 0ms..3ms, timeout: 1s}
nemesis:
  - {fault: delay, delay: 5ms..25ms, target: all, at: 1s, every: 4s, for: 3s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 400, links: 2}
expect: valid
