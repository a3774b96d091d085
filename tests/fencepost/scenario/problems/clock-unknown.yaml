time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: clock, target: one, clock: cuckoo, jump: +60s, at: 1s, for: 1s}
#! 4: nemesis[0].clock: found 'cuckoo'; expected one of lease, wall
