name: waiter-timeout-race
system: lockd
place: sim
nodes: 4
snapshot_every: 300
simulation: {late: 0.8, election: 200ms, chunk: 100, batch: 10ms}
seed: 2400283149895
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: waiters, clients: 6, keys: 4, rate: 40/s, lease: 1299ms, hold: 0s..10ms, wait: 2598ms, overrun: 0.5, reads: 0.0, timeout: 85ms}
nemesis:
  - {fault: delay, target: one, at: 541ms, for: 2459ms, delay: 1ms..150ms}
  - {fault: pause, target: one, at: 810ms, every: 1587ms, for: 809ms}
  - {fault: flapping, shape: one-way, at: 116ms, for: 2884ms, down: 100ms..600ms, up: 50ms..600ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
