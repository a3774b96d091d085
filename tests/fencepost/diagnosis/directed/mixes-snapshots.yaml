# A follower needs a snapshot of many slow chunks, and the leader is replaced while it sends them.
place: sim
nodes: 5
time_limit: 8s
snapshot_every: 5
simulation: {chunk: 20, election: 400ms}
workload: {kind: mutex, clients: 12, keys: 24, rate: 30/s, lease: 2s, hold: 500ms..1s, timeout: 1s}
nemesis:
  - {fault: kill, target: [n1], at: 200ms, for: 2s}
  - {fault: delay, delay: 80ms..100ms, target: [n1], at: 100ms, for: 7s}
  - {fault: pause, target: leader, at: 3500ms, every: 2s, for: 1s}
checks: [linearizable, recovery]
