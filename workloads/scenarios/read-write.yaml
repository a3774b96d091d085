# kazoo's read-write lock on ZooKeeper. A writer must hold the lock alone while holders are paused beyond their session
# timeout, a server is killed and the leader is cut off. While its server is down, kazoo can leave a queue entry behind
# that blocks all others (kazoo-dead-contender), so the holders are paused first, and even the shortest wait, a quarter
# of `wait`, outlasts an outage. Suspect that bug if `available` is violated.
name: read-write
library: kazoo-read-write
nodes: 3
seed: 1
time_limit: 40s
workload: {kind: read-write, clients: 8, keys: 2, rate: 80/s, lease: 3s, hold: 100ms..500ms, wait: 36s, timeout: 3s}
nemesis:
  - {fault: client-pause, target: holder, at: 4s, for: 7s}
  - {fault: kill, target: leader, at: 15s, for: 3s}
  - {fault: partition, shape: isolated-leader, at: 24s, for: 5s}
checks: [read-write, available, answers, timely]
coverage: {operations: 100, kills: 1, partitions: 1, faults: 3}
