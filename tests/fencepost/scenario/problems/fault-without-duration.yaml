time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: kill, target: one, at: 1s}
#! 4: nemesis[0].for: found nothing; expected how long the fault lasts: a number with a unit, such as 500ms, 60s or 2m
