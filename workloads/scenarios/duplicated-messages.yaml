# Most messages between nodes arrive twice, some out of order, while leaders are paused and elections are close.
name: duplicated-messages
nodes: 5
seed: 18
time_limit: 20s
workload: {kind: mutex, clients: 8, keys: 2, rate: 100/s, lease: 1s, hold: 5ms..60ms, wait: 300ms, overrun: 5%, timeout: 1s}
nemesis:
  - {fault: duplicate, share: 80%, target: all, at: 1s, every: 5s, for: 4500ms}
  - {fault: reorder, share: 20%, target: all, at: 3s, every: 5s, for: 2s}
  - {fault: delay, delay: 20ms..200ms, target: all, at: 2s, every: 5s, for: 2500ms}
  - {fault: pause, target: leader, at: 1500ms, every: 2500ms, for: 1200ms}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 100, links: 3, leader_changes: 2}
expect: valid
