time_limit: 60s
nodes: 3
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: partition, shape: one, port: peer, at: 1s, for: 1s}
#! 5: nemesis[0].fault: found partition, which needs a system with the feature ports; expected another fault, or a system with that feature (`fencepost docs systems`)
