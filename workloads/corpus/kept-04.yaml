name: lossy-links
system: lockd
place: sim
nodes: 3
snapshot_every: 5
simulation: {late: 0.8, chunk: 20, batch: 30ms}
seed: 2000000000560
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: mutex, clients: 6, keys: 4, rate: 20/s, lease: 156ms, hold: 0s..78ms, wait: 100ms, overrun: 0.1, reads: 0.1, timeout: 1s, names: alike}
nemesis:
  - {fault: reorder, target: all, at: 61ms, for: 2939ms, share: 0.05}
  - {fault: crash-loop, target: one, at: 157ms, for: 2843ms, down: 20ms..60ms, up: 200ms..800ms}
  - {fault: transfer, target: follower, at: 103ms, for: 2897ms, interval: 20ms..600ms}
recovery: quorum
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
