nodes: 1
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: pause, target: minority, at: 1s, for: 1s}
#! 5: nemesis[0].target: found minority of 1 node; expected at least 3 nodes
