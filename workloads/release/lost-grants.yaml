# Leaders are paused and killed with grants in flight on slow links. Leases last an hour, so a grant that its client
# never received blocks its key at the end, unless the next leader cleans it up.
name: lost-grants
nodes: 3
snapshot_every: 5
seed: 3
time_limit: 16s
workload: {kind: mutex, clients: 24, keys: 100, rate: 100/s, lease: 1h, hold: 1ms..10ms, timeout: 3s}
nemesis:
  - {fault: delay, target: all, delay: 40ms..80ms, at: 500ms, for: 13s}
  - {fault: kill, target: leader, at: 2s, for: 1s}
  - {fault: pause, target: leader, at: 7s, every: 4s, for: 2s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 100, kills: 1, pauses: 1}
expect: valid
