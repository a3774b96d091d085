name: waiter-outlives-lease
system: lockd
place: sim
nodes: 3
snapshot_every: 300
simulation: {late: 0.8, election: 200ms, chunk: 20, entries: 3, batch: 10ms}
seed: 2681109638507
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: retries, clients: 24, keys: 2, rate: 20/s, lease: 195ms, hold: 0s..97ms, wait: 0s, overrun: 0.5, reads: 0.1, timeout: 1s, names: alike, shared: 8}
nemesis:
  - {fault: membership, target: minority, at: 647ms, every: 829ms, for: 645ms, change: remove}
  - {fault: partition, shape: majority-minority, target: leader, at: 866ms, every: 1166ms, for: 1025ms}
  - {fault: crash-loop, target: all, at: 495ms, for: 2505ms, down: 20ms..60ms, up: 200ms..2s}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
