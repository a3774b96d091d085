time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: random, target: one, every: 5s, for: 1s}
#! 4: nemesis[0].target: found a target for the fault random; expected no target: it chooses its own
