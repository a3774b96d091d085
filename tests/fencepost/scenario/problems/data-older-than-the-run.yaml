nodes: 3
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: disk-restore, age: 5s, target: all, at: 4s, for: 1s}
#! 5: nemesis[0].age: found data that is 5s old at 4s; expected less than the time at which the fault begins
