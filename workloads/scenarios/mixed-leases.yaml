# Short and long leases on the same keys (atlasdb issue 743, kubernetes issue 47671), with holders that never release.
# Each lease must expire at its own time: not early, and not together with another.
name: mixed-leases
nodes: 3
seed: 24
time_limit: 20s
assumptions: {clock_error: 1%, late: 4s}
workload: {kind: mixed-leases, clients: 8, keys: 4, rate: 120/s, lease: 500ms, hold: 5ms..60ms, wait: 300ms, overrun: 10%, timeout: 1s}
nemesis:
  - {fault: pause, target: leader, at: 3s, every: 6s, for: 1s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 200, expiries: 10, leader_changes: 1}
expect: valid
