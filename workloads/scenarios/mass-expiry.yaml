# Hundreds of leases expire at about the same time, because their holders are gone (etcd issue 10686).
name: mass-expiry
nodes: 3
seed: 25
time_limit: 15s
assumptions: {clock_error: 1%, late: 3s}
workload: {kind: mutex, clients: 20, keys: 300, rate: 300/s, lease: 4s, hold: 1ms..5ms, overrun: 90%, timeout: 1s}
nemesis:
  - {fault: kill, target: leader, at: 5s, for: 1s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 200, expiries: 50}
expect: valid
