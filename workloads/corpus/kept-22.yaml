name: short-reigns
system: lockd
place: sim
nodes: 5
snapshot_every: 20
simulation: {late: 0.8, election: 200ms, entries: 1, batch: 5ms}
seed: 2000000000328
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: waiters, clients: 6, keys: 12, rate: 20/s, lease: 411ms, hold: 0s..205ms, wait: 411ms, overrun: 0.0, reads: 0.1, timeout: 1s, left: 4, shared: 8}
nemesis:
  - {fault: crash-loop, target: majority, at: 436ms, for: 2564ms, down: 20ms..400ms, up: 200ms..800ms}
  - {fault: reorder, target: all, at: 379ms, for: 2621ms, share: 0.05}
  - {fault: transfer, target: follower, at: 73ms, for: 2927ms, interval: 20ms..600ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
