# PostgreSQL's session-level advisory locks while clients and the server are paused and killed.
name: postgresql-advisory
library: postgresql-advisory
seed: 1
time_limit: 24s
workload: {kind: mutex, clients: 3, keys: 2, rate: 6/s, lease: 4s, hold: 200ms..800ms, wait: 1s}
nemesis:
  - {fault: client-pause, target: one, at: 3s, for: 2s}
  - {fault: client-kill, target: one, at: 7s, for: 1s}
  - {fault: pause, target: one, at: 11s, for: 2s}
  - {fault: kill, target: one, at: 16s, for: 1s}
checks: [mutual-exclusion, available, answers, timely]
coverage: {operations: 20, faults: 4}
