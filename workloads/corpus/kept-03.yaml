name: power-loss
system: lockd
place: sim
nodes: 3
snapshot_every: 2
simulation: {late: 0.2, chunk: 100, batch: 30ms}
seed: 2011970168341
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: mutex, clients: 12, keys: 2, rate: 20/s, lease: 380ms, hold: 0s..10ms, wait: 380ms, overrun: 0.1, reads: 0.1, timeout: 101ms, left: 4}
nemesis: []
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts, order]
coverage: {}
expect: valid
