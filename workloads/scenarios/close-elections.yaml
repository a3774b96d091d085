# Links are so slow that an election takes as long as its timeout, so candidates compete. Meanwhile leaders are paused,
# and nodes crash and restart immediately. Each term must still have at most one leader. Real nodes take about as long
# to start as they stay up here, so most elections finish only in simulation.
name: close-elections
nodes: 5
seed: 26
time_limit: 25s
workload: {kind: mutex, clients: 6, keys: 2, rate: 60/s, lease: 2s, hold: 5ms..60ms, wait: 500ms, overrun: 5%, timeout: 2s}
nemesis:
  - {fault: delay, delay: 60ms..260ms, target: all, at: 500ms, every: 12s, for: 11s}
  - {fault: crash-loop, target: majority, down: 20ms..60ms, up: 200ms..600ms, at: 1s, every: 6s, for: 5s}
  - {fault: pause, target: leader, at: 2s, every: 3s, for: 1200ms}
checks: [linearizable, mutual-exclusion, fencing, leases, recovery, beliefs]
coverage: {leader_changes: 1, links: 1, stops: 1, fault_kinds: 2}  # real nodes may never have a leader to pause
expect: valid
