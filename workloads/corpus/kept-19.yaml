name: mutex-partitions
system: lockd
place: sim
nodes: 3
snapshot_every: 5
simulation: {late: 0.8, chunk: 100, entries: 3, batch: 30ms}
seed: 2000000000466
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: waiters, clients: 6, keys: 4, rate: 20/s, lease: 348ms, hold: 0s..174ms, wait: 696ms, overrun: 0.1, reads: 0.1, timeout: 95ms}
nemesis: []
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts, order]
coverage: {}
expect: valid
