time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: duplicate, target: one, share: 0, at: 1s, for: 1s}
#! 4: nemesis[0].share: found 0.0; expected more than 0, and 1 at most
