# A power failure on a majority or on all nodes loses unsynced data and tears some records (PySyncObj issues 202 and 84,
# etcd issue 14370). Disks are slow, so many writes are in flight.
name: power-loss
nodes: 3
seed: 20
time_limit: 24s
workload: {kind: mutex, clients: 8, keys: 4, rate: 200/s, lease: 800ms, hold: 1ms..10ms, wait: 200ms, overrun: 2%, timeout: 1s}
nemesis:
  - {fault: disk-lose-unsynced, target: majority, slow: 30ms..90ms, at: 1s, every: 4s, for: 1500ms}
  - {fault: disk-lose-unsynced, target: all, slow: 30ms..90ms, at: 3s, every: 8s, for: 600ms}
  - {fault: kill, target: all, at: 7s, every: 2500ms, for: 500ms}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 200, disks: 3}
expect: valid
