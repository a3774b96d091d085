# One leader after another is paused and replaced, while clients inspect locks whose holders never release them. A
# leader that resumes must not answer from memory, and its successor must not restart the leases.
name: deposed-leaders
nodes: 3
seed: 7
time_limit: 20s
assumptions: {late: 5s}
workload: {kind: holder-queries, clients: 12, keys: 4, rate: 100/s, lease: 3s, hold: 5ms..60ms, overrun: 10%, timeout: 400ms}
nemesis:
  - {fault: pause, target: leader, at: 1s, every: 2s, for: 1500ms}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 200, leader_changes: 4, pauses: 4}
expect: valid
