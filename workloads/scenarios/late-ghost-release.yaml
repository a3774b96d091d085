# Clients keep disconnecting before they learn of their grants, while the leader's links are slow and leadership moves.
# The clean-up of such a ghost grant may arrive after another client has acquired the lock, and must not release it.
name: late-ghost-release
nodes: 5
seed: 12
time_limit: 20s
workload: {kind: late-ghost, clients: 10, keys: 2, rate: 120/s, lease: 200ms, hold: 1ms..20ms, wait: 200ms, timeout: 1s}
nemesis:
  - {fault: delay, delay: 80ms..250ms, target: leader, at: 1s, every: 4s, for: 2500ms}
  - {fault: pause, target: leader, at: 2s, every: 4s, for: 1s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 100, ghosts: 5, leader_changes: 1}
expect: valid
