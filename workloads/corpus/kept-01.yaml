name: asymmetric-links
system: lockd
place: sim
nodes: 3
snapshot_every: 2
simulation: {late: 0.8, election: 200ms, chunk: 100, batch: 10ms}
seed: 2456493230805
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: several-locks, clients: 6, keys: 4, rate: 20/s, lease: 465ms, hold: 0s..100ms, wait: 465ms, overrun: 0.1, reads: 0.4, timeout: 81ms, names: alike, shared: 8}
nemesis:
  - {fault: pause, target: one, at: 880ms, every: 1763ms, for: 891ms}
  - {fault: disk-lose-unsynced, target: leader, at: 215ms, every: 847ms, for: 689ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
