name: far-rivals
system: lockd
place: sim
nodes: 3
seed: 1836767068
time_limit: 60s
assumptions: {clock_error: 0.01}
workload: {kind: mutex, clients: 2, keys: 1, rate: 1/s, lease: 300ms, hold: 5ms..60ms, wait: 0s, overrun: 0.0, reads: 0.4, timeout: 1s}
nemesis:
  - {fault: loss, target: all, at: 500ms, for: 59s, share: 0.35}
  - {fault: delay, cuts: [[n2, n3], [n3, n2]], at: 500ms, for: 59s, delay: 200ms..250ms}
  - {fault: crash-loop, target: [n1], at: 500ms, for: 59s, down: 20ms..50ms, up: 200ms..300ms}
checks: [linearizable, fencing, recovery]
coverage: {}
expect: valid
