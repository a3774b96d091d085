name: deaf-leader
system: lockd
place: sim
nodes: 4
snapshot_every: 300
simulation: {late: 0.8, election: 200ms, entries: 3, batch: 10ms}
seed: 2449418386025
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: mutex, clients: 24, keys: 1, rate: 40/s, lease: 157ms, hold: 0s..10ms, wait: 314ms, overrun: 0.1, reads: 0.0, timeout: 95ms, names: alike, left: 4, shared: 8}
nemesis:
  - {fault: kill, target: follower, at: 368ms, every: 1542ms, for: 1013ms}
  - {fault: pause, target: one, at: 827ms, every: 987ms, for: 873ms}
recovery: quorum
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
