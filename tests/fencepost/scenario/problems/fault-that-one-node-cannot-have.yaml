nodes: 1
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: transfer, target: [n1], at: 1s, for: 1s}
  - {fault: membership, target: one, at: 1s, for: 1s}
#! 5: nemesis[0].fault: found transfer with 1 node; expected at least 2 nodes
#! 6: nemesis[1].fault: found membership with 1 node; expected at least 2 nodes
