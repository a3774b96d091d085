# Leaders are killed during the leases of holders that never release. The next leaders know those locks only from their
# log or snapshot on disk (rabbitmq/ra issue 207, juju bug 13452), and must still expire them.
name: timer-lost-on-failover
nodes: 3
seed: 36
time_limit: 18s
assumptions: {clock_error: 1%, late: 10s}
workload: {kind: holder-queries, clients: 6, keys: 3, rate: 60/s, lease: 2s, hold: 5ms..60ms, overrun: 50%, timeout: 1s}
nemesis:
  - {fault: kill, target: leader, when: {counter: grants, grows: 1}, at: 1s, every: 6s, for: 500ms}
  - {fault: stop, target: follower, at: 3s, every: 6s, for: 500ms}
  - {fault: kill, target: all, stagger: 0ms..100ms, when: {counter: grants, grows: 1}, at: 5s, every: 6s, for: 500ms}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 100, kills: 3, stops: 2, leader_changes: 2, expiries: 3}
expect: valid
