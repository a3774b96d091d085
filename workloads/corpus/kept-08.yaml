name: soak
system: lockd
place: sim
nodes: 3
snapshot_every: 2
simulation: {late: 0.8, election: 200ms, chunk: 20, entries: 1, batch: 5ms}
seed: 2000000000478
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: guarded-resource, clients: 6, keys: 2, rate: 60/s, lease: 624ms, hold: 0s..100ms, wait: 1248ms, overrun: 0.1, reads: 0.4, timeout: 224ms, write_delay: 0s..20ms}
nemesis:
  - {fault: membership, target: leader, at: 793ms, every: 901ms, for: 797ms, change: remove}
  - {fault: transfer, target: follower, at: 126ms, for: 2874ms, interval: 20ms..100ms}
  - {fault: disk-lose-unsynced, target: follower, at: 719ms, every: 1012ms, for: 621ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts, resource]
coverage: {}
expect: valid
