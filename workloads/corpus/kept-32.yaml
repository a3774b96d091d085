name: clock-step
system: lockd
place: sim
nodes: 3
snapshot_every: 300
simulation: {batch: 30ms}
seed: 2917048068807
time_limit: 3s
assumptions: {clock_error: 0.01, overtaking: 300ms}
workload: {kind: guarded-resource, clients: 12, keys: 1, rate: 20/s, lease: 722ms, hold: 0s..361ms, wait: 722ms, overrun: 0.0, reads: 0.4, timeout: 1s, write_delay: 0s..20ms, shared: 8}
nemesis:
  - {fault: partition, shape: majority-minority, target: leader, at: 323ms, every: 1006ms, for: 862ms}
  - {fault: kill, target: leader, at: 975ms, every: 1213ms, for: 809ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, ghosts, resource]
coverage: {}
expect: valid
