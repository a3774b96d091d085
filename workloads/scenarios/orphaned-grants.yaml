# Leaders are killed under load, fifty times, and leases last an hour. A grant that its client never received must be
# released within seconds, whichever node leads by then. The final phase tries every key without waiting for leases.
name: orphaned-grants
nodes: 3
seed: 51
time_limit: 5m
workload: {kind: mutex, clients: 12, keys: 300, rate: 40/s, lease: 1h, hold: 1ms..10ms, overrun: 0%, timeout: 3s}
nemesis:
  - {fault: kill, target: leader, at: 3s, every: 5800ms, for: 1s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 2000, kills: 50, leader_changes: 50}
expect: valid
