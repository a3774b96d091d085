name: mass-expiry
system: lockd
place: sim
nodes: 5
snapshot_every: 300
simulation: {late: 0.2, election: 200ms, chunk: 20, batch: 10ms}
seed: 2308126015243
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: mutex, clients: 6, keys: 4, rate: 40/s, lease: 436ms, hold: 0s..100ms, wait: 100ms, overrun: 0.1, reads: 0.1, timeout: 111ms, names: alike, shared: 8}
nemesis:
  - {fault: membership, target: minority, at: 537ms, every: 1171ms, for: 540ms, change: remove}
  - {fault: crash-loop, target: one, at: 246ms, for: 2754ms, down: 20ms..400ms, up: 200ms..2s}
  - {fault: partition, shape: majority-minority, target: leader, at: 1178ms, every: 1296ms, for: 804ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
