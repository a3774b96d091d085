name: clock-step
system: lockd
place: sim
nodes: 3
snapshot_every: 2
simulation: {late: 0.8, chunk: 100, batch: 5ms}
seed: 2000000000001
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: guarded-resource, clients: 6, keys: 1, rate: 40/s, lease: 358ms, hold: 0s..100ms, wait: 358ms, overrun: 0.1, reads: 0.4, timeout: 1s, write_delay: 0s..20ms, names: alike, shared: 8}
nemesis:
  - {fault: disk-lose-unsynced, target: majority, at: 864ms, every: 1269ms, for: 594ms}
  - {fault: client-partition, target: leader, at: 107ms, every: 1738ms, for: 935ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts, resource]
coverage: {}
expect: valid
