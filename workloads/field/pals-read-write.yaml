# PALs' read and write locks while clients and the server are paused and killed.
name: pals-read-write
library: pals
version: "0.4.0"
seed: 1
time_limit: 24s
workload: {kind: read-write, clients: 3, keys: 2, rate: 6/s, lease: 4s, hold: 200ms..800ms, wait: 1s}
nemesis:
  - {fault: client-pause, target: one, at: 3s, for: 2s}
  - {fault: client-kill, target: one, at: 7s, for: 1s}
  - {fault: pause, target: one, at: 11s, for: 2s}
  - {fault: kill, target: one, at: 16s, for: 1s}
checks: [read-write, available, answers, timely]
coverage: {operations: 20, faults: 4}
