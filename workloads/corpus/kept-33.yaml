name: mixed-leases
system: lockd
place: sim
nodes: 5
snapshot_every: 2
simulation: {late: 0.8, election: 200ms, chunk: 20, batch: 10ms}
seed: 2024337284803
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: mixed-leases, clients: 6, keys: 2, rate: 60/s, lease: 702ms, hold: 0s..351ms, wait: 100ms, overrun: 0.0, reads: 0.0, timeout: 1s, shared: 8}
nemesis:
  - {fault: reorder, target: all, at: 133ms, for: 2867ms, share: 0.3}
  - {fault: membership, target: leader, at: 735ms, every: 1230ms, for: 782ms, change: remove}
  - {fault: delay, target: one, at: 472ms, for: 2528ms, delay: 1ms..20ms}
recovery: quorum
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
