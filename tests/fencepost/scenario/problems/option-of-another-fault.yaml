time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: delay, target: one, delay: 5ms, stagger: 1s, at: 1s, for: 1s}
#! 4: nemesis[0].stagger: found this field for the fault delay; expected only delay, in addition to fault, target, shape, cuts, at, every, for, when, id, after, until, step
