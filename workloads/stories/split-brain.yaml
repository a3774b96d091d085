# A planted bug: the leader grants a lock before a majority has stored the grant.
name: split-brain
mutant: grant-before-commit
place: docker
nodes: 3
seed: 1
time_limit: 10s
workload: {kind: mutex, clients: 9, keys: 8, rate: 100/s, lease: 5s, hold: 100ms}
nemesis:
  - {fault: partition, shape: isolated-leader, at: 3s, for: 5s}
checks: [mutual-exclusion, fencing]
expect: {invalid: [mutual-exclusion]}
