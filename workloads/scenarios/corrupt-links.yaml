# Bits are flipped in the traffic between nodes. A node must reject the corrupt data and its connection, keep running
# and keep its guarantees.
name: corrupt-links
nodes: 5
seed: 12
time_limit: 20s
workload: {kind: mutex, clients: 10, keys: 4, rate: 120/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, overrun: 2%, timeout: 1s}
nemesis:
  - {fault: corrupt, target: all, share: 2%, at: 1s, for: 6s}
  - {fault: corrupt, target: leader, share: 50%, at: 9s, for: 4s}
  - {fault: corrupt, shape: one-way, share: 100%, at: 14s, for: 3s}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 300, links: 3, nodes_with_clients: 5}
expect: valid
