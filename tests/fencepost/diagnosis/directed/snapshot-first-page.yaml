# More than 1,000 locks are held when a follower restarts from its snapshot.
place: sim
nodes: 3
time_limit: 3s
snapshot_every: 300
workload: {kind: mutex, clients: 60, keys: 2, left: 20000, rate: 900/s, lease: 1s, hold: 5ms, wait: 0s, overrun: 0%, timeout: 1s}
nemesis:
  - {fault: kill, target: follower, at: 2400ms, for: 500ms}
checks: [fencing]
