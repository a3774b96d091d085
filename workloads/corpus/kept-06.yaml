name: figure-8
system: lockd
place: sim
nodes: 5
snapshot_every: 300
simulation: {chunk: 20, batch: 30ms}
seed: 2000000000453
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: mutex, clients: 12, keys: 12, rate: 20/s, lease: 233ms, hold: 0s..100ms, wait: 466ms, overrun: 0.0, reads: 0.0, timeout: 1s, shared: 8}
nemesis:
  - {fault: crash-loop, target: one, at: 116ms, for: 2884ms, down: 20ms..400ms, up: 200ms..800ms}
  - {fault: disk-slow, target: one, at: 549ms, for: 2451ms, slow: 10ms..120ms}
  - {fault: membership, target: minority, at: 692ms, every: 839ms, for: 727ms, change: replace}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
