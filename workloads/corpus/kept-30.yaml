name: voter-restarts
system: lockd
place: sim
nodes: 5
simulation: {late: 0.2}
seed: 3708202961
time_limit: 20s
assumptions: {clock_error: 0.01}
workload: {kind: mutex, clients: 2, keys: 2, rate: 1/s, lease: 1s, hold: 5ms..60ms, wait: 0s, overrun: 0.0, reads: 0.0, timeout: 1s}
nemesis:
  - {fault: clock, target: [n3], at: 100ms, for: 19s, rate: 0.3}
  - {fault: disk-slow, target: [n1], at: 100ms, for: 19s, slow: 350ms..550ms}
  - {fault: disk-slow, target: [n3], at: 100ms, for: 19s, slow: 40ms..90ms}
  - {fault: partition, cuts: [[n1, n2], [n2, n1]], at: 1200ms, every: 4500ms, for: 2200ms}
  - {fault: crash-loop, target: all, at: 1600ms, every: 4500ms, for: 500ms, down: 20ms..60ms, up: 5s}
  - {fault: crash-loop, target: [n3], at: 2150ms, every: 4500ms, for: 700ms, down: 20ms..40ms, up: 5s, when: {log: role=leader}}
  - {fault: kill, target: leader, at: 2150ms, every: 4500ms, for: 800ms, when: {log: role=leader}}
  - {fault: random, every: 1500ms, for: 1s, kinds: [partition, kill, pause, transfer, membership]}
recovery: quorum
checks: [linearizable, fencing, recovery]
coverage: {}
expect: valid
