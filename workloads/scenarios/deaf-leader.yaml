# The leader can send but not receive, so it commits nothing. It must step down: the others still get its heartbeats and
# elect no other leader, so no client is served although a majority is healthy.
name: deaf-leader
nodes: 3
seed: 5
time_limit: 20s
workload: {kind: mutex, clients: 6, keys: 3, rate: 30/s, lease: 1s, hold: 5ms..40ms, timeout: 1s}
nemesis:
  - {fault: transfer, target: [n1], at: 500ms, for: 500ms}
  - {fault: partition, cuts: [[n2, n1], [n3, n1]], at: 2s, for: 16s}
checks: [linearizable, mutual-exclusion, fencing, recovery, progress]
coverage: {operations: 60, partitions: 1, leader_changes: 1, transfers: 0}  # n1 may already be the leader
expect: valid
