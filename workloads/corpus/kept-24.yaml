name: older-term-commit
system: lockd
place: sim
nodes: 4
snapshot_every: 5
simulation: {late: 0.8, chunk: 20, batch: 30ms}
seed: 2146212235233
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: waiters, clients: 24, keys: 24, rate: 20/s, lease: 3600s, hold: 0s..10ms, wait: 0s, overrun: 0.0, reads: 0.0, timeout: 305ms, names: alike}
nemesis:
  - {fault: disk-slow, target: all, at: 425ms, for: 2575ms, slow: 10ms..120ms}
  - {fault: partition, shape: majority-minority, target: leader, at: 1057ms, every: 1890ms, for: 1020ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
