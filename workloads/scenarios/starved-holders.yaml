# Nodes are limited to a few percent of a core, so they are alive but answer late. This tests the timeouts with a leader
# that is slow enough to be deposed without noticing it.
name: starved-holders
nodes: 5
seed: 11
time_limit: 24s
workload: {kind: mutex, clients: 10, keys: 4, rate: 120/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, overrun: 2%, timeout: 1s}
nemesis:
  - {fault: starve, target: leader, cpu: 2%, at: 1s, for: 5s}
  - {fault: starve, target: minority, cpu: 5%, at: 8s, for: 5s}
  - {fault: starve, target: follower, cpu: 3%, at: 10s, for: 4s}
  - {fault: starve, target: leader, cpu: 4%, at: 16s, for: 5s}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 300, starvations: 3, nodes_with_clients: 5}
expect: valid
