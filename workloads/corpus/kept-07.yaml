name: asymmetric-links
system: lockd
place: sim
nodes: 3
snapshot_every: 20
simulation: {late: 0.8, chunk: 100, batch: 5ms}
seed: 2533577961128
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: retries, clients: 12, keys: 12, rate: 60/s, lease: 398ms, hold: 0s..199ms, wait: 398ms, overrun: 0.1, reads: 0.4, timeout: 1s, names: alike, left: 4}
nemesis:
  - {fault: pause, target: leader, at: 196ms, every: 1020ms, for: 750ms}
  - {fault: transfer, target: follower, at: 366ms, for: 2634ms, interval: 20ms..600ms}
  - {fault: reorder, target: all, at: 362ms, for: 2638ms, share: 0.3}
recovery: quorum
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
