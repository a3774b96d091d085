time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: delay, target: one, at: 1s, for: 1s}
#! 4: nemesis[0].delay: found nothing; expected a duration or a range of whole milliseconds: a delay needs it
