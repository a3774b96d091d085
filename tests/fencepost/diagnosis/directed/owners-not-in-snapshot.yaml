# Grants to the clients of n1 are in flight when it is cut off, and the other nodes then restart from their snapshots.
place: sim
nodes: 3
time_limit: 6s
snapshot_every: 2
workload: {kind: mutex, clients: 24, keys: 60, rate: 60/s, lease: 1h, hold: 0ms..10ms, wait: 0s, overrun: 0%, timeout: 300ms}
nemesis:
  - {fault: partition, cuts: [[n2, n1], [n3, n1]], at: 300ms, for: 4s}
  - {fault: partition, cuts: [[n1, n2], [n1, n3]], at: 500ms, for: 4s}
  - {fault: kill, target: [n2, n3], at: 1500ms, for: 500ms}
checks: [ghosts]
