time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: clock, target: one, rate: 1, at: 1s, for: 1s}
#! 4: nemesis[0].rate: found 1; expected a factor other than 1, such as 1.5 or 0.5
