time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: kill, target: one, at: 59s, for: 3s}
#! 4: nemesis[0].at: found from 59s to 62s; expected a fault that ends within the time limit, 60s
