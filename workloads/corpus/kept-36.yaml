name: corrupt-links
system: lockd
place: sim
nodes: 3
snapshot_every: 5
simulation: {late: 0.8, entries: 1, batch: 30ms}
seed: 2414603681228
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: several-locks, clients: 24, keys: 24, rate: 40/s, lease: 3600s, hold: 0s..10ms, wait: 0s, overrun: 0.0, reads: 0.1, timeout: 1s, shared: 8}
nemesis:
  - {fault: partition, shape: one, target: leader, at: 226ms, every: 1286ms, for: 775ms}
  - {fault: duplicate, target: all, at: 300ms, for: 2700ms, share: 0.3}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
