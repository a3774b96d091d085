library: toy
time_limit: 20s
workload: {kind: mutex, clients: 2, keys: 1, rate: 10/s, lease: 2s, hold: 50ms..100ms}
checks: [mutual-exclusion]
nemesis:
  - {id: first, fault: kill, target: [node-2], at: 1s, for: 2s}
  - {id: second, fault: partition, shape: one, target: [balancer], after: [first.healed], at: 1s, for: 1s}
  - {id: third, fault: pause, target: [balancer], after: [second.healed], at: 1s, for: 1s}
  - {fault: kill, target: [balancer], after: [third.healed], at: 1s, for: 2s}
