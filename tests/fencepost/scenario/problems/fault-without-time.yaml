time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: kill, target: one, for: 1s}
#! 4: nemesis[0].at: found neither at nor every; expected at: a time of the run, every: a period, or both
