# Two of three nodes continue without the third, and one of the two is to be removed, wiped and added again. The removal
# must not be reported as final while the third is cut off: after a wipe, the third node and the empty one, which still
# votes, could continue from the third's stale log. Later the same change is requested when it can succeed.
name: replace-cut-off
nodes: 3
seed: 40
time_limit: 22s
workload: {kind: mutex, clients: 4, keys: 2, rate: 60/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, overrun: 3%, timeout: 1s}
nemesis:
  - {fault: transfer, target: [n1], at: 1s, for: 500ms}
  - {fault: partition, shape: one, target: [n3], at: 2s, for: 3s}
  - {fault: membership, change: replace, target: [n2], at: 3s, for: 3s}
  - {fault: kill, target: [n1], at: 4900ms, for: 2500ms}
  - {fault: membership, change: replace, target: leader, at: 17s, for: 2s}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 100, members: 1, partitions: 1, kills: 1, transfers: 0}  # n1 may already be the leader
expect: valid
