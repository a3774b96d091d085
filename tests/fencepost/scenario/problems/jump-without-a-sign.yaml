time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: clock, target: one, jump: 60s, at: 1s, for: 1s}
#! 4: nemesis[0].jump: found '60s'; expected a duration with a sign, such as +60s or -500ms
