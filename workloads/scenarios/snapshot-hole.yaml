# Nodes are down until the others have compacted their logs, and catch up from a snapshot. Then the others fail, and a
# node that caught up leads (jgroups-raft issue 301, rqlite issue 2759).
name: snapshot-hole
nodes: 3
seed: 21
time_limit: 30s
workload: {kind: mutex, clients: 8, keys: 6, rate: 250/s, lease: 1s, hold: 1ms..10ms, wait: 100ms, overrun: 10%, timeout: 1s}
nemesis:
  - {fault: partition, shape: one, target: follower, at: 1s, every: 9s, for: 5s}
  - {fault: kill, target: leader, at: 7s, every: 9s, for: 1s}
  - {fault: pause, target: leader, at: 8500ms, every: 9s, for: 1s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 500, partitions: 2, kills: 1}
expect: valid
