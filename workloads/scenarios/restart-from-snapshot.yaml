# All nodes are killed, and restart from a snapshot and the entries after it. Entries in the snapshot must not be
# applied again, or a released lock would be held again and tokens would be granted twice.
name: restart-from-snapshot
nodes: 3
snapshot_every: 5
seed: 47
time_limit: 15s
workload: {kind: mutex, clients: 3, keys: 2, rate: 10/s, lease: 2s, hold: 5ms..50ms, wait: 200ms, timeout: 1s}
nemesis:
  - {fault: kill, target: all, at: 3s, every: 4s, for: 1s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery]
coverage: {operations: 40, kills: 2}
expect: valid
