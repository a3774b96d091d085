name: slow-disk-takes-over
system: lockd
place: sim
nodes: 3
snapshot_every: 300
simulation: {late: 0.8, chunk: 20, entries: 3, batch: 5ms}
seed: 2000000000525
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: holder-queries, clients: 6, keys: 1, rate: 60/s, lease: 275ms, hold: 0s..137ms, wait: 275ms, overrun: 0.5, reads: 0.1, timeout: 88ms, names: alike, left: 4, shared: 8}
nemesis:
  - {fault: flapping, shape: one, at: 523ms, for: 2477ms, down: 100ms..600ms, up: 50ms..600ms}
  - {fault: crash-loop, target: majority, at: 501ms, for: 2499ms, down: 20ms..60ms, up: 200ms..2s}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
