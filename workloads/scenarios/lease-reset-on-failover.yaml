# The leader is paused repeatedly during the leases of holders that never release (etcd issues 9395 and 17132). A leader
# change must not restart a lease, so no lock may outlive its lease by much.
name: lease-reset-on-failover
nodes: 5
seed: 16
time_limit: 24s
assumptions: {clock_error: 1%, late: 3s}
workload: {kind: holder-queries, clients: 9, keys: 2, rate: 120/s, lease: 3s, hold: 5ms..60ms, overrun: 60%, timeout: 1s}
nemesis:
  - {fault: pause, target: leader, at: 1s, every: 1800ms, for: 1500ms}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 200, leader_changes: 4, expiries: 3}
expect: valid
