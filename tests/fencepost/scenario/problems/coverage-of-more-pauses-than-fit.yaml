time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: pause, target: one, every: 10s, for: 1s}
coverage: {pauses: 6, faults: 5}
#! 5: coverage.pauses: found 6; expected at most 5, the maximum for the pause faults of nemesis
