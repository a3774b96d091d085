time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: partition, cuts: [[n1]], at: 1s, for: 1s}
#! 4: nemesis[0].cuts[0]: found a list of 1; expected two nodes: from, to
