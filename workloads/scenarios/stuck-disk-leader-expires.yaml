# The leader's disk stalls for three leases while the other nodes continue (etcd issue 15247). No lease may end early
# because the leader was stuck, and stalled requests must not take effect afterwards. The same is then tried with a full
# disk, a failing disk, and one that loses unsynced data.
name: stuck-disk-leader-expires
nodes: 3
seed: 6
time_limit: 22s
workload: {kind: mutex, clients: 6, keys: 3, rate: 120/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, overrun: 5%, timeout: 1s}
nemesis:
  - {fault: disk-stall, target: leader, at: 2s, for: 3s}
  - {fault: disk-stall, target: majority, at: 7s, for: 3s}
  - {fault: disk-full, target: leader, at: 12s, for: 1500ms}
  - {fault: disk-error, target: one, at: 15s, for: 1500ms}
  - {fault: disk-lose-unsynced, target: leader, at: 18s, for: 1500ms}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 300, disks: 4, leader_changes: 1}
expect: valid
