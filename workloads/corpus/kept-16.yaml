name: orphaned-grants
system: lockd
place: sim
nodes: 3
snapshot_every: 2
simulation: {late: 0.8, election: 200ms, chunk: 100, batch: 10ms}
seed: 2201357370461
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: mutex, clients: 24, keys: 24, rate: 40/s, lease: 3600s, hold: 0s..10ms, wait: 0s, overrun: 0.0, reads: 0.1, timeout: 136ms, shared: 8}
nemesis:
  - {fault: delay, target: one, at: 129ms, for: 2871ms, delay: 1ms..60ms}
  - {fault: crash-loop, target: majority, at: 398ms, for: 2602ms, down: 20ms..60ms, up: 200ms..2s}
recovery: quorum
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
