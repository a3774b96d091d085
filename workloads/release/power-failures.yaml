# All nodes lose power, and with it their unsynced data. Unlike `power-loss`, it leaves containers time to start again,
# because a power failure needs nodes that are writing.
name: power-failures
nodes: 3
seed: 20
time_limit: 48s
workload: {kind: mutex, clients: 8, keys: 4, rate: 100/s, lease: 800ms, hold: 1ms..10ms, wait: 200ms, overrun: 2%, timeout: 1s}
nemesis:
  - {fault: disk-lose-unsynced, target: all, slow: 30ms..90ms, at: 2s, every: 12s, for: 1500ms}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 200, disks: 3}
expect: valid
