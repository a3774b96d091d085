# portalocker's Redis lock with fencing tokens, while holders and the server are paused.
name: portalocker-holders-stand-still
library: portalocker
version: "4.5.0"
seed: 1
time_limit: 30s
workload: {kind: mutex, clients: 4, keys: 2, rate: 20/s, lease: 4s, hold: 100ms..500ms, wait: 1s}
nemesis:
  - {fault: client-pause, target: holder, at: 4s, for: 5s}
  - {fault: pause, target: one, at: 13s, for: 3s}
  - {fault: client-pause, target: holder, at: 20s, for: 5s}
checks: [mutual-exclusion, fencing]
coverage: {operations: 30, faults: 3}
