nodes: 2
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: membership, target: one, at: 1s, for: 1s}
  - {fault: membership, target: [n2], at: 1s, for: 1s}
#! 5: nemesis[0].target: found one of 2 nodes; expected at least 3 nodes
