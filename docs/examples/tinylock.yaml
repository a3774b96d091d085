# One node, killed twice while clients hold locks. tinylock keeps everything in memory, so it starts again from token 1.
name: tinylock
system: tinylock:Tinylock
nodes: 1
seed: 1
time_limit: 5s
workload: {kind: mutex, clients: 4, keys: 2, rate: 100/s, lease: 1s, hold: 5ms..50ms, wait: 200ms, overrun: 5%}
nemesis:
  - {fault: kill, target: all, at: 1500ms, every: 2s, for: 500ms}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 100, kills: 2}
expect: {invalid: [fencing], tolerated: [mutual-exclusion]}
