# A leader is cut off with unreplicated entries. The others elect a leader, lose it at once and elect another, whose
# first entry follows one that the first leader lacks. When the first leader returns, it must not append entries after
# one that it does not have.
name: left-behind-twice
nodes: 3
seed: 42
time_limit: 12s
workload: {kind: mutex, clients: 9, keys: 6, rate: 30/s, lease: 1s, hold: 5ms..40ms, timeout: 1s}
nemesis:
  - {fault: partition, shape: isolated-leader, at: 1s, every: 5500ms, for: 4s}
  - {fault: kill, target: leader, at: 1s, every: 5500ms, for: 500ms, when: {log: role=leader, after: 20ms}}
checks: [linearizable, fencing, recovery]
coverage: {leader_changes: 1, kills: 1, partitions: 1}
expect: valid
