name: mutex-kills
system: lockd
place: sim
nodes: 5
snapshot_every: 300
simulation: {election: 200ms, chunk: 20, entries: 3}
seed: 2000000000073
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: mutex, clients: 6, keys: 2, rate: 20/s, lease: 237ms, hold: 0s..100ms, wait: 0s, overrun: 0.1, reads: 0.1, timeout: 104ms, shared: 8}
nemesis:
  - {fault: disk-slow, target: majority, at: 551ms, for: 2449ms, slow: 10ms..120ms}
  - {fault: membership, target: minority, at: 555ms, every: 738ms, for: 584ms, change: replace}
  - {fault: crash-loop, target: follower, at: 373ms, for: 2627ms, down: 20ms..60ms, up: 200ms..2s}
recovery: quorum
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts]
coverage: {}
expect: valid
