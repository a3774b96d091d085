# Votes take longer than an election, and old ones arrive a second time.
place: sim
nodes: 5
time_limit: 8s
simulation: {late: 80%, election: 200ms}
workload: {kind: mutex, clients: 2, keys: 2, rate: 5/s, lease: 1s, hold: 5ms, timeout: 1s}
nemesis:
  - {fault: delay, delay: 50ms..200ms, target: all, at: 200ms, for: 7s}
  - {fault: pause, target: leader, at: 500ms, every: 1s, for: 600ms}
checks: [linearizable]
