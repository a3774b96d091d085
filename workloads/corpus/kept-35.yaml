name: asymmetric-links
system: lockd
place: sim
nodes: 3
snapshot_every: 2
simulation: {late: 0.8, election: 200ms, chunk: 100, batch: 10ms}
seed: 2343688091629
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: mutex, clients: 24, keys: 2, rate: 20/s, lease: 1343ms, hold: 0s..671ms, wait: 2686ms, overrun: 0.0, reads: 0.0, timeout: 1s, shared: 8}
nemesis:
  - {fault: loss, target: all, at: 184ms, for: 2816ms, share: 0.3}
recovery: quorum
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
