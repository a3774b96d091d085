time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: kill, target: one, every: 5s, for: 6s}
#! 4: nemesis[0].every: found every 5s for 6s; expected a period that is longer than the fault lasts
