name: older-term-commit
system: lockd
place: sim
nodes: 4
snapshot_every: 5
simulation: {late: 0.8, chunk: 20, batch: 30ms}
seed: 2112216900246
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: mutex, clients: 12, keys: 12, rate: 20/s, lease: 1208ms, hold: 0s..604ms, wait: 100ms, overrun: 0.5, reads: 0.1, timeout: 1s, names: alike, shared: 8}
nemesis:
  - {fault: delay, target: one, at: 454ms, for: 2546ms, delay: 1ms..150ms}
  - {fault: kill, target: majority, at: 762ms, every: 949ms, for: 601ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
