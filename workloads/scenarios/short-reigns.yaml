# All nodes are killed repeatedly, each time soon after an election. While links are slow, a leader's first entry
# reaches no follower, so two nodes end up with unreplicated entries of different terms. Then links are fast and two
# nodes' disks are slow: the node with the older entry leads, and replicates it to the third at once. It is killed
# before its own disk has an entry of the new term, so the other node may lead next and overwrite what was committed by
# counting replicas of an old entry. This is figure 8 of the Raft paper without partitions.
name: short-reigns
nodes: 3
seed: 40
time_limit: 84s
workload: {kind: mutex, clients: 3, keys: 1, rate: 1/s, lease: 1s, hold: 5ms..40ms, timeout: 1s}
nemesis:
  - {fault: delay, target: all, delay: 200ms, at: 300ms, every: 10500ms, for: 6320ms}
  - {fault: disk-slow, target: [n1, n2], slow: 450ms, at: 6640ms, every: 10500ms, for: 1480ms}
  - {fault: crash-loop, target: all, down: 20ms, up: 1480ms, at: 600ms, every: 10500ms, for: 7510ms}
checks: [linearizable, fencing, recovery]
# The subject is the replicated log, which `agreement` judges, so the few requests need not compete.
coverage: {contended: 0, leader_changes: 1, stops: 1}
expect: valid
