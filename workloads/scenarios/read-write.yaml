# kazoo's locks for readers and writers on ZooKeeper: writers are alone, while a member is killed, the leader is cut
# off, and holders stand still for longer than their session lives. While its server is away, kazoo can leave a place in
# the queue behind that keeps all others out (kazoo-dead-contender): so holders come first. Suspect that if `available`
# is violated.
name: read-write
library: kazoo-read-write
nodes: 3
seed: 1
time_limit: 40s
workload: {kind: read-write, clients: 8, keys: 2, rate: 80/s, lease: 3s, hold: 100ms..500ms, wait: 15s, timeout: 3s}
nemesis:
  - {fault: client-pause, target: holder, at: 4s, for: 7s}
  - {fault: kill, target: leader, at: 15s, for: 3s}
  - {fault: partition, shape: isolated-leader, at: 24s, for: 5s}
checks: [read-write, available, answers, timely]
coverage: {operations: 100, kills: 1, partitions: 1, faults: 3}
