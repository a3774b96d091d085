# The leader's disk is slow while a follower is down, so every commit waits for that disk while the leader still serves
# reads. An expiry that is only proposed must not be visible to clients. Many clients release late, and many inspect.
name: commit-waits-for-disk
nodes: 3
seed: 35
time_limit: 10s
workload: {kind: holder-queries, clients: 9, keys: 2, rate: 120/s, lease: 300ms, hold: 5ms..60ms, overrun: 50%, timeout: 1s}
nemesis:
  - {fault: disk-slow, target: leader, slow: 60ms..250ms, at: 500ms, every: 5s, for: 4500ms}
  - {fault: kill, target: follower, at: 1s, every: 5s, for: 3500ms}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 200, kills: 1, disks: 1, expiries: 5}
expect: valid
