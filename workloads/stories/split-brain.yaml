# A planted bug: the leader commits without a majority.
name: split-brain
mutant: commit-with-minority
place: docker
nodes: 3
seed: 1
time_limit: 10s
workload: {kind: mutex, clients: 9, keys: 8, rate: 40/s, lease: 5s, hold: 100ms}
nemesis:
  - {fault: partition, shape: isolated-leader, at: 3s, for: 5s}
checks: [mutual-exclusion, fencing]
expect: {invalid: [fencing], tolerated: [mutual-exclusion]}
