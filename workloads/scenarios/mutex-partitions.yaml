# Partitions of every shape. The ring and the bridge need five nodes.
name: mutex-partitions
nodes: 5
seed: 2
time_limit: 20s
workload: {kind: mutex, clients: 10, keys: 4, rate: 150/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, overrun: 2%, timeout: 1s}
nemesis:
  - {fault: partition, shape: isolated-leader, at: 1s, for: 3s}
  - {fault: partition, shape: majorities-ring, at: 5s, for: 3s}
  - {fault: partition, shape: bridge, at: 9s, for: 3s}
  - {fault: partition, shape: one-way, at: 13s, for: 2s}
  - {fault: partition, shape: majority-minority, at: 16s, for: 3s}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 500, leader_changes: 1, partitions: 4, nodes_with_clients: 5}
expect: valid
