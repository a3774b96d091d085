name: damaged-disk
system: lockd
place: sim
nodes: 4
snapshot_every: 20
simulation: {chunk: 20, batch: 30ms}
seed: 2000000000497
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: late-ghost, clients: 12, keys: 4, rate: 60/s, lease: 247ms, hold: 0s..10ms, wait: 494ms, overrun: 0.0, reads: 0.1, timeout: 163ms, names: alike, left: 4}
nemesis: []
recovery: quorum
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts, order]
coverage: {}
expect: valid
