# The leader's wall clock jumps an hour forward and back (etcd issues 12291 and 13019). Leases use a monotonic clock, so
# none may end early or late.
name: wall-clock-step
place: sim
nodes: 3
seed: 17
time_limit: 20s
workload: {kind: mutex, clients: 6, keys: 3, rate: 100/s, lease: 1500ms, hold: 50ms..400ms, wait: 300ms, overrun: 5%, timeout: 1s}
nemesis:
  - {fault: clock, clock: wall, target: leader, jump: +1h, at: 2s, every: 8s, for: 2s}
  - {fault: clock, clock: wall, target: leader, jump: -1h, at: 6s, every: 8s, for: 2s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 200, clocks: 2}
expect: valid
