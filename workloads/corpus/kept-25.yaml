name: asymmetric-links
system: lockd
place: sim
nodes: 5
snapshot_every: 2
simulation: {late: 0.8, election: 200ms, entries: 3, batch: 10ms}
seed: 2000000000098
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: retries, clients: 12, keys: 4, rate: 60/s, lease: 166ms, hold: 0s..10ms, wait: 332ms, overrun: 0.5, reads: 0.4, timeout: 33ms, shared: 8}
nemesis:
  - {fault: pause, target: leader, at: 283ms, every: 1190ms, for: 873ms}
recovery: quorum
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
