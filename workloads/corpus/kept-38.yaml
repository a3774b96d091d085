name: soak
system: lockd
place: sim
nodes: 5
snapshot_every: 2
simulation: {late: 0.8}
seed: 2867813169610
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: mutex, clients: 12, keys: 12, rate: 40/s, lease: 237ms, hold: 0s..118ms, wait: 100ms, overrun: 0.5, reads: 0.4, timeout: 277ms, names: alike, shared: 8}
nemesis:
  - {fault: kill, target: follower, at: 904ms, every: 1018ms, for: 691ms}
  - {fault: transfer, target: follower, at: 232ms, for: 2768ms, interval: 20ms..100ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
