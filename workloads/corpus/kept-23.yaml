name: soak
system: lockd
place: sim
nodes: 4
snapshot_every: 2
simulation: {late: 0.8, election: 200ms, chunk: 20, entries: 1, batch: 5ms}
seed: 2532111278295
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: guarded-resource, clients: 6, keys: 2, rate: 60/s, lease: 624ms, hold: 0s..100ms, wait: 1248ms, overrun: 0.1, reads: 0.4, timeout: 224ms, write_delay: 0s..20ms}
nemesis:
  - {fault: disk-slow, target: majority, at: 134ms, for: 2866ms, slow: 10ms..120ms}
  - {fault: flapping, shape: one, at: 89ms, for: 2911ms, down: 100ms..600ms, up: 50ms..600ms}
recovery: quorum
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts, resource]
coverage: {}
expect: valid
