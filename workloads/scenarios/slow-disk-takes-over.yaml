# A leader is killed right after acknowledging a grant, before its followers know that it is committed. A node with a
# slow disk takes over, and does not know the commit index until its own first entry commits. Clients inspect the lock
# throughout.
name: slow-disk-takes-over
nodes: 3
seed: 36
time_limit: 14s
workload: {kind: holder-queries, clients: 8, keys: 1, rate: 60/s, lease: 2s, hold: 20ms..120ms, overrun: 2%, timeout: 1s}
nemesis:
  - {fault: disk-slow, target: follower, slow: 150ms..450ms, at: 500ms, every: 2500ms, for: 2300ms}
  - {fault: kill, target: leader, at: 1s, every: 2500ms, for: 1300ms, when: {counter: grants}}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 200, leader_changes: 2, disks: 1, kills: 1}
expect: valid
