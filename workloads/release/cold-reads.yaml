# All nodes restart at once on slow disks, so they compete for votes, and the winner takes long to commit its first
# entry. Until then it does not know which locks are held, and must not answer the clients that keep asking.
name: cold-reads
nodes: 3
seed: 9
time_limit: 24s
workload: {kind: holder-queries, clients: 9, keys: 2, rate: 50/s, lease: 8s, hold: 1s..3s, timeout: 2s}
nemesis:
  - {fault: disk-slow, target: all, slow: 100ms..250ms, at: 500ms, for: 23s}
  - {fault: kill, target: all, at: 3s, every: 7s, for: 500ms}
checks: [linearizable, mutual-exclusion, fencing, recovery]
coverage: {operations: 50, kills: 2}
expect: valid
