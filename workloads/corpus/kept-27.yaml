name: soak
system: lockd
place: sim
nodes: 3
snapshot_every: 20
simulation: {election: 200ms, chunk: 100, batch: 5ms}
seed: 2002254742124
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: guarded-resource, clients: 24, keys: 4, rate: 60/s, lease: 236ms, hold: 0s..100ms, wait: 100ms, overrun: 0.0, reads: 0.4, timeout: 1s, write_delay: 0s..20ms, left: 4, shared: 8}
nemesis:
  - {fault: flapping, shape: isolated-leader, at: 514ms, for: 2486ms, down: 100ms..600ms, up: 50ms..600ms}
  - {fault: transfer, target: follower, at: 125ms, for: 2875ms, interval: 20ms..100ms}
  - {fault: crash-loop, target: majority, at: 454ms, for: 2546ms, down: 20ms..60ms, up: 200ms..2s}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts, resource]
coverage: {}
expect: valid
