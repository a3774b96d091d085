# kazoo's lock, with sequence numbers as tokens, while the leader is killed, paused and partitioned, and holders are
# paused. `available` is not checked, because these faults can trigger kazoo-dead-contender.
name: zookeeper-lock
library: kazoo
nodes: 3
seed: 1
time_limit: 45s
workload: {kind: guarded-resource, clients: 6, keys: 3, rate: 60/s, lease: 3s, hold: 100ms..500ms, wait: 15s, overrun: 5%, timeout: 3s}
nemesis:
  - {fault: kill, target: leader, at: 4s, for: 3s}
  - {fault: pause, target: leader, at: 11s, for: 4s}
  - {fault: partition, shape: isolated-leader, at: 19s, for: 5s}
  - {fault: client-pause, target: holder, at: 34s, for: 5s}
checks: [mutual-exclusion, fencing, resource, told, answers, timely]
coverage: {operations: 100, kills: 1, partitions: 1, pauses: 1, faults: 4}
