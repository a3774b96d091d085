# One-way links, overlapping majorities and flapping links. A protocol that treats reachability as all or nothing elects
# two leaders or none here.
name: asymmetric-links
nodes: 5
seed: 7
time_limit: 24s
workload: {kind: mutex, clients: 10, keys: 4, rate: 120/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, overrun: 2%, timeout: 1s}
nemesis:
  - {fault: partition, shape: one-way, target: leader, at: 1s, for: 3s}
  - {fault: partition, shape: bridge, at: 5s, for: 3s}
  - {fault: partition, shape: majorities-ring, at: 9s, for: 3s}
  - {fault: flapping, shape: isolated-leader, at: 13s, for: 4s}
  # Two nodes, because a delay of only the isolated one could not be verified.
  - {fault: delay, delay: 50ms..150ms, target: minority, at: 14s, for: 3s}
  - {fault: reset, target: all, at: 18s, for: 2s}
  - {fault: stall, target: leader, at: 21s, for: 2500ms}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 400, partitions: 2, links: 3, leader_changes: 1, nodes_with_clients: 5}
expect: valid
