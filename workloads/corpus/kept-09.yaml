name: two-halves
system: lockd
place: sim
nodes: 3
snapshot_every: 300
simulation: {late: 0.8, entries: 3, batch: 30ms}
seed: 2000000000582
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: mutex, clients: 24, keys: 4, rate: 20/s, lease: 181ms, hold: 0s..10ms, wait: 0s, overrun: 0.1, reads: 0.4, timeout: 53ms, names: alike, shared: 8}
nemesis:
  - {fault: transfer, target: follower, at: 364ms, for: 2636ms, interval: 20ms..600ms}
  - {fault: disk-slow, target: all, at: 510ms, for: 2490ms, slow: 10ms..120ms}
recovery: quorum
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
