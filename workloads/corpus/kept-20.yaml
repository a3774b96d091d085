name: asymmetric-links
system: lockd
place: sim
nodes: 4
snapshot_every: 2
simulation: {late: 0.8, election: 200ms, chunk: 100, batch: 10ms}
seed: 2187494016183
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: several-locks, clients: 6, keys: 4, rate: 20/s, lease: 465ms, hold: 0s..100ms, wait: 465ms, overrun: 0.1, reads: 0.4, timeout: 81ms, names: alike, shared: 8}
nemesis:
  - {fault: loss, target: all, at: 152ms, for: 2848ms, share: 0.05}
  - {fault: delay, target: all, at: 437ms, for: 2563ms, delay: 1ms..150ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
