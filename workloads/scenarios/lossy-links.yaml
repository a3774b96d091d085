# Packet loss: light on all links, heavy around the leader, and nearly total on one node's incoming links. TCP
# eventually delivers the data, late and in bursts.
name: lossy-links
nodes: 5
seed: 13
time_limit: 22s
workload: {kind: mutex, clients: 10, keys: 4, rate: 120/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, overrun: 2%, timeout: 1s}
nemesis:
  - {fault: loss, target: all, share: 5%, at: 1s, for: 6s}
  - {fault: loss, target: leader, share: 30%, at: 9s, for: 5s}
  - {fault: loss, shape: one-way, share: 80%, at: 16s, for: 4s}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 300, links: 3, nodes_with_clients: 5}
expect: valid
