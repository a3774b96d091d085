name: release-retry-steals
system: lockd
place: sim
nodes: 4
snapshot_every: 5
simulation: {late: 0.8, election: 200ms, chunk: 20, entries: 3, batch: 10ms}
seed: 2244240361063
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: retries, clients: 12, keys: 4, rate: 20/s, lease: 292ms, hold: 0s..100ms, wait: 0s, overrun: 0.0, reads: 0.0, timeout: 1s, names: alike, left: 4}
nemesis:
  - {fault: delay, target: one, at: 86ms, for: 2914ms, delay: 1ms..60ms}
  - {fault: transfer, target: follower, at: 180ms, for: 2820ms, interval: 20ms..100ms}
  - {fault: membership, target: minority, at: 288ms, every: 1013ms, for: 523ms, change: remove}
recovery: quorum
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
