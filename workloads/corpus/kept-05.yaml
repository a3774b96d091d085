name: clock-step
system: lockd
place: sim
nodes: 3
snapshot_every: 20
simulation: {late: 0.2, chunk: 100, entries: 3, batch: 30ms}
seed: 2726443345281
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: guarded-resource, clients: 12, keys: 1, rate: 20/s, lease: 722ms, hold: 0s..361ms, wait: 722ms, overrun: 0.0, reads: 0.4, timeout: 1s, write_delay: 0s..20ms, shared: 8}
nemesis:
  - {fault: disk-lose-unsynced, target: majority, at: 864ms, every: 1269ms, for: 594ms}
  - {fault: client-partition, target: leader, at: 107ms, every: 1738ms, for: 935ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts, resource]
coverage: {}
expect: valid
