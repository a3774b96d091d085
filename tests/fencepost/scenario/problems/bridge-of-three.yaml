nodes: 3
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: partition, shape: bridge, at: 1s, for: 1s}
#! 5: nemesis[0].shape: found bridge with 3 nodes; expected at least 5 nodes (two groups of two or more and one node that sees both)
