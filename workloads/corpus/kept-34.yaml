name: deaf-leader
system: lockd
place: sim
nodes: 3
snapshot_every: 2
simulation: {late: 0.8}
seed: 2184985211910
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: mutex, clients: 6, keys: 12, rate: 20/s, lease: 585ms, hold: 0s..10ms, wait: 100ms, overrun: 0.1, reads: 0.4, timeout: 1s, left: 4, shared: 8}
nemesis:
  - {fault: membership, target: one, at: 987ms, every: 1601ms, for: 926ms, change: remove}
  - {fault: transfer, target: follower, at: 212ms, for: 2788ms, interval: 20ms..100ms}
recovery: quorum
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
