time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: pause, target: one, jump: +1s, at: 1s, for: 1s}
#! 4: nemesis[0].jump: found this field for the fault pause; expected no such field
