name: late-ghost-release
system: lockd
place: sim
nodes: 3
snapshot_every: 2
simulation: {late: 0.8, election: 200ms, entries: 3, batch: 5ms}
seed: 2248381838109
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: retries, clients: 24, keys: 12, rate: 20/s, lease: 194ms, hold: 0s..100ms, wait: 194ms, overrun: 0.1, reads: 0.1, timeout: 34ms}
nemesis: []
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts, order]
coverage: {}
expect: valid
