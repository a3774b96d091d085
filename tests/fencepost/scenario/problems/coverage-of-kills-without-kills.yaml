time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: pause, target: one, every: 10s, for: 1s}
coverage: {kills: 1}
#! 5: coverage.kills: found 1; expected at most 0, the maximum for the kill faults of nemesis
