# Clients disconnect right after sending an acquire, and the leader is killed just after committing a grant, before it
# can revoke it. The next leader knows nothing of that client, so the lease must end the lock.
name: leader-dies-before-ghost-cleanup
nodes: 3
seed: 37
time_limit: 15s
assumptions: {clock_error: 1%, late: 5s}
workload: {kind: ghost, clients: 6, keys: 4, rate: 60/s, lease: 2s, hold: 5ms..40ms, wait: 200ms, timeout: 1s}
nemesis:
  - {fault: kill, target: leader, when: {counter: grants, grows: 1}, at: 1s, every: 3s, for: 1200ms}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 60, kills: 3, leader_changes: 2, ghosts: 5}
expect: valid
