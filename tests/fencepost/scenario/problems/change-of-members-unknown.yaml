nodes: 3
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: membership, change: add, target: one, at: 1s, for: 1s}
#! 5: nemesis[0].change: found 'add'; expected one of remove, replace
